// Package memstore is a [blob.Store] in memory, for tests.
//
// A Store stands for a node's disk. To simulate a crash of the node, a test keeps the Store and
// replaces everything else: all staged blobs are still there, as they would be on a disk.
package memstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"dfs/blob"
	"dfs/fs"
)

// Config configures a Store.
type Config struct {
	Node fs.NodeID // the node that votes
	// CapacityBytes limits the total size of the blobs; 0: 1 TiB.
	CapacityBytes uint64
	// Fence reports whether a session has ended, so that Stage must refuse its blobs; nil: no
	// session has.
	Fence func(fs.Epoch, fs.SessionID) bool
	// Faults is called before each method ("stage.before", "get.before", …), and again after those
	// that change the store ("stage.after", …). An error from the second call simulates a lost
	// reply: the change has been made, but the caller gets the error.
	Faults fs.Faults
}

// Store stores blobs in memory. Use New; the zero value does not work.
type Store struct {
	cfg Config

	mu    sync.Mutex
	blobs map[fs.BlobID]*stored
	used  uint64 // bytes of all blobs
}

type stored struct {
	data   []byte
	sums   blob.Sums
	staged bool
	tx     blob.Tx // zero if live
	packed bool    // what Compress has last said
}

var _ blob.Store = (*Store)(nil)

// New returns an empty store.
func New(cfg Config) *Store {
	cfg.CapacityBytes = cmp.Or(cfg.CapacityBytes, 1<<40)
	return &Store{cfg: cfg, blobs: make(map[fs.BlobID]*stored)}
}

// before is called first by every method. It fails if ctx has ended or a test has injected a fault.
func (s *Store) before(ctx context.Context, op string) error {
	if err := s.cfg.Faults.At(op + ".before"); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// after is called last by every method that changes the store.
func (s *Store) after(op string) error {
	if err := s.cfg.Faults.At(op + ".after"); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// Stage implements blob.Store.
func (s *Store) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	if err := s.before(ctx, "stage"); err != nil {
		return nil, err
	}
	if err := b.Check(); err != nil {
		return nil, fmt.Errorf("stage: %w", err)
	}
	if s.cfg.Fence != nil && s.cfg.Fence(tx.Epoch, tx.ID.Session) {
		return nil, fmt.Errorf("stage blob %s of epoch %d: %w", b.ID, tx.Epoch, fs.ErrFenced)
	}
	if err := s.put(tx, b); err != nil {
		return nil, err
	}
	if err := s.after("stage"); err != nil {
		return nil, err
	}
	return []fs.NodeID{s.cfg.Node}, nil
}

func (s *Store) put(tx blob.Tx, b *blob.Blob) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.blobs[b.ID]; old != nil {
		if len(old.data) != len(b.Data) || old.sums.Root() != b.Sums.Root() {
			return fmt.Errorf("stage blob %s: the store has other bytes with this id: %w", b.ID, fs.ErrInvalid)
		}
		old.data = slices.Clone(b.Data) // replaces a copy that Damage has changed
		if tx.Supersedes(old.tx) {
			old.staged, old.tx = true, tx
		}
		return nil
	}
	if s.used+uint64(len(b.Data)) > s.cfg.CapacityBytes {
		return fmt.Errorf("stage blob %s: %w", b.ID, fs.ErrNoSpace)
	}
	s.blobs[b.ID] = &stored{data: slices.Clone(b.Data), sums: slices.Clone(b.Sums), staged: true, tx: tx}
	s.used += uint64(len(b.Data))
	return nil
}

// Commit implements blob.Store.
func (s *Store) Commit(ctx context.Context, ids []fs.BlobID) error {
	if err := s.before(ctx, "commit"); err != nil {
		return err
	}
	s.mu.Lock()
	for _, id := range ids {
		if k := s.blobs[id]; k != nil {
			k.staged, k.tx = false, blob.Tx{}
		}
	}
	s.mu.Unlock()
	return s.after("commit")
}

// Drop implements blob.Store.
func (s *Store) Drop(ctx context.Context, staged []blob.Staged) error {
	if err := s.before(ctx, "drop"); err != nil {
		return err
	}
	s.mu.Lock()
	for _, d := range staged {
		if k := s.blobs[d.ID]; k != nil && k.tx.ID == d.Tx {
			s.remove(d.ID)
		}
	}
	s.mu.Unlock()
	return s.after("drop")
}

// Delete implements blob.Store.
func (s *Store) Delete(ctx context.Context, ids []fs.BlobID) error {
	if err := s.before(ctx, "delete"); err != nil {
		return err
	}
	s.mu.Lock()
	for _, id := range ids {
		s.remove(id)
	}
	s.mu.Unlock()
	return s.after("delete")
}

// remove deletes a blob if the store has it. The caller holds mu.
func (s *Store) remove(id fs.BlobID) {
	if k := s.blobs[id]; k != nil {
		s.used -= uint64(len(k.data))
		delete(s.blobs, id)
	}
}

// Get implements blob.Store.
func (s *Store) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := s.before(ctx, "get"); err != nil {
		return nil, err
	}
	if err := blob.CheckRange(info, off, n); err != nil {
		return nil, fmt.Errorf("get: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.blobs[info.ID]
	if k == nil {
		return nil, fmt.Errorf("get blob %s: %w", info.ID, fs.ErrNotExist)
	}
	if uint32(len(k.data)) != info.Length {
		return nil, fmt.Errorf("get blob %s: it has %d bytes, not %d: %w", info.ID, len(k.data), info.Length, fs.ErrCorrupt)
	}
	from, to := blob.Cover(info.Length, off, n)
	r := &blob.Range{Off: from, Data: slices.Clone(k.data[from:to]), Sums: slices.Clone(k.sums)}
	if _, err := r.Verify(info, off, n); err != nil {
		return nil, fmt.Errorf("get: %w", err)
	}
	return r, nil
}

// List implements blob.Store.
func (s *Store) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if err := s.before(ctx, "list"); err != nil {
		return nil, err
	}
	if err := blob.CheckLimit(limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var ids []fs.BlobID
	for id := range s.blobs {
		if after.Less(id) {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b fs.BlobID) int {
		return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Counter, b.Counter))
	})
	return s.entries(ids[:min(limit, len(ids))]), nil
}

func (s *Store) entries(ids []fs.BlobID) []blob.Entry {
	list := make([]blob.Entry, 0, len(ids))
	for _, id := range ids {
		k := s.blobs[id]
		list = append(list, blob.Entry{ID: id, Length: uint32(len(k.data)), Sum: k.sums.Root(), Staged: k.staged, Tx: k.tx})
	}
	return list
}

// Staged returns the staged blobs.
func (s *Store) Staged(ctx context.Context) ([]blob.Entry, error) {
	list, err := s.List(ctx, fs.BlobID{}, blob.ListMax)
	return slices.DeleteFunc(list, func(e blob.Entry) bool { return !e.Staged }), err
}

// Compress only remembers how the blobs should be stored; Compressed tells.
func (s *Store) Compress(ctx context.Context, ids []fs.BlobID, on bool) error {
	if err := s.before(ctx, "compress"); err != nil {
		return err
	}
	s.mu.Lock()
	for _, id := range ids {
		if k := s.blobs[id]; k != nil {
			k.packed = on
		}
	}
	s.mu.Unlock()
	return s.after("compress")
}

// Compressed reports whether the store has a blob and should compress it.
func (s *Store) Compressed(id fs.BlobID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.blobs[id]
	return k != nil && k.packed
}

// Usage implements blob.Store.
func (s *Store) Usage(ctx context.Context) (blob.Usage, error) {
	if err := s.before(ctx, "usage"); err != nil {
		return blob.Usage{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u := blob.Usage{TotalBytes: s.cfg.CapacityBytes, UsedBytes: s.used, FreeBytes: s.cfg.CapacityBytes - s.used}
	u.Blobs = uint64(len(s.blobs))
	u.ReadOnly = u.FreeBytes == 0
	for _, k := range s.blobs {
		if k.staged {
			u.Staged++
		}
	}
	return u, nil
}

// Damage flips a bit of the byte at offset off of a blob, as a bad disk might. It returns false if
// the store does not have such a byte.
func (s *Store) Damage(id fs.BlobID, off uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.blobs[id]
	if k == nil || off >= uint32(len(k.data)) {
		return false
	}
	k.data[off] ^= 1
	return true
}
