package backup

import (
	"context"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta/storage"
)

// pieceDamage counts the damaged pieces of a tree. Nothing is known of those below a lost one.
type pieceDamage struct {
	lost uint32 // no copy is intact
	weak uint32 // one is
}

// metadataCheck verifies the metadata of backups, and reads each piece only once for all of them.
type metadataCheck struct {
	r *Repository

	mu      sync.Mutex
	checked map[pieces.ID]pieceDamage // of the tree below each
	damaged map[pieces.ID]copySet     // the first ones, if there are many
}

func (r *Repository) newMetadataCheck() *metadataCheck {
	return &metadataCheck{r: r, checked: map[pieces.ID]pieceDamage{}, damaged: map[pieces.ID]copySet{}}
}

// backup reads all metadata of a backup. It fails if a part of that is lost.
func (m *metadataCheck) backup(ctx context.Context, name string) (pieceDamage, error) {
	root, err := m.r.readManifest(ctx, name)
	if err != nil {
		return pieceDamage{}, err
	}
	if root == nil {
		return pieceDamage{}, m.r.readDump(ctx, name, verifyDump)
	}
	damage, err := m.tree(ctx, *root)
	if err == nil && damage.lost > 0 {
		err = fmt.Errorf("%d of its pieces have no intact copy: %w", damage.lost, fs.ErrCorrupt)
	}
	return damage, inMetadata(name, err)
}

func verifyDump(from io.Reader) error {
	_, err := storage.VerifyDump(from)
	if err == nil {
		_, err = io.Copy(io.Discard, from) // the end of an encrypted object is checked when it is read
	}
	return err
}

func (m *metadataCheck) tree(ctx context.Context, id pieces.ID) (damage pieceDamage, err error) {
	m.mu.Lock()
	damage, isChecked := m.checked[id]
	m.mu.Unlock()
	if isChecked {
		return damage, nil
	}
	found, err := m.r.checkPiece(ctx, id)
	switch {
	case err != nil:
	case found.content != nil:
		damage, err = m.children(ctx, found.content)
	case found.archived != nil:
		err = found.archived
	default:
		damage.lost++
	}
	if err != nil {
		return damage, err
	}
	if found.damaged != 0 && found.content != nil {
		damage.weak++
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.checked[id] = damage
	if found.damaged != 0 && len(m.damaged) <= failuresMax { // with one more, all pieces are checked
		m.damaged[id] = found.damaged
	}
	return damage, nil
}

func (m *metadataCheck) children(ctx context.Context, content []byte) (sum pieceDamage, _ error) {
	ids, areLeaves, err := pieces.Children(content)
	if err != nil {
		return sum, err
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(1)
	if areLeaves {
		reads.SetLimit(copiesMax)
	}
	each := make([]pieceDamage, len(ids))
	for i, id := range ids {
		reads.Go(func() (err error) {
			each[i], err = m.tree(ctx, id)
			return err
		})
	}
	err = reads.Wait()
	for _, damage := range each {
		sum = pieceDamage{sum.lost + damage.lost, sum.weak + damage.weak}
	}
	return sum, err
}
