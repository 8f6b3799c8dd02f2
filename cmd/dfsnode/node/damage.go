package node

import (
	"context"
	"errors"

	"dfs/blob"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/fs"
)

// openDamage reads the list of damaged copies before the node serves requests, so that a restart
// never makes it look healthy.
func (kh *keeperHost) openDamage(context.Context) error {
	if err := kh.damage.Open(kh.n.dir.Sub(datadir.Damaged)); err != nil {
		kh.n.log.Warn("the list of damaged copies cannot be read; a new scrub finds them again", "err", err)
		kh.scrub()
	}
	return nil
}

// ownStore is the node's store for readers in this process. It reports bad copies, as the server
// does for other readers.
type ownStore struct {
	blob.Store
	keeper *keeperHost
}

func (s ownStore) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := s.Store.Get(ctx, info, off, n)
	if errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		s.keeper.suspect(info.ID)
	}
	return r, err
}
