package vfs

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/retry"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/session"
)

// This file hands the session over to another process; see fs/internal/ledger/DESIGN.md.

// NewInheritable is New for a mount that another process can take over.
func NewInheritable(ctx context.Context, cfg Config, meta fs.Meta, blobs Blobs) (*FS, error) {
	l, err := ledger.New()
	if err != nil {
		return nil, fmt.Errorf("keep the state of the mount: %w", err)
	}
	f, err := open(ctx, cfg, meta, blobs, l)
	if err != nil {
		l.Close()
	}
	return f, err
}

// Ledger returns the mount's ledger, for the records of the front end.
func (f *FS) Ledger() *ledger.Ledger { return f.ledger }

// settlePoll is how often Settle checks whether work in the background has ended.
const settlePoll = time.Millisecond

// Settle commits all changes, and waits until the outcome of each call is known and each rescue is done.
// It stays so only if the front end makes no calls.
// Losses are no error here: the next process reports them.
func (f *FS) Settle(ctx context.Context) error {
	for {
		err := f.writer.Commit(ctx)
		f.sendLastAtimes(ctx)
		s := f.client.Session()
		if s != nil && s.Undecided() == 0 && f.writer.IsIdle() && f.lockTable.IsSettled() && len(f.rescuer.slots) == 0 {
			return nil
		}
		if retry.Sleep(ctx, settlePoll) != nil {
			if err == nil {
				err = fs.Unavailable(ctx.Err())
			}
			return fmt.Errorf("not all changes and locks are committed: %w", err)
		}
	}
}

// Leave stops using the session after Settle, and describes it for the next process. Afterwards only
// Close may be called.
func (f *FS) Leave() *ledger.Handover {
	f.detached.Store(true)
	h := &ledger.Handover{HasCursors: true}
	f.client.Detach(func(s *session.Session) {
		ids := f.saveHandles(h)
		h.EndedWithLocks, h.EndedUpto = f.client.Origins.LastEnd()
		h.Mappings, h.Dropped = f.mappings.Save(), f.writer.Dropped()
		if s != nil {
			h.Session, h.Locks = s.Used(), f.lockTable.Save(ids)
			h.PinRequests = f.client.Pins.Requests()
			f.cache.Save(h)
			f.client.Nodes.Save(h)
		}
	})
	return h
}

// saveHandles returns the numbers of the handles through which locks can be taken.
func (f *FS) saveHandles(h *ledger.Handover) map[locktable.Handle]uint64 {
	ids, saved := map[locktable.Handle]uint64{}, map[fs.Ino]bool{}
	for record, kept := range f.kept.all() {
		n, _ := kept.inode()
		if kept.File != nil {
			ids[&kept.File.locks] = record.ID
		}
		if !saved[record.Ino] {
			saved[record.Ino], h.Inodes = true, append(h.Inodes, n.Save())
		}
		f.ledger.Name(record.Ino, &record.Name) // it may have been renamed
	}
	return ids
}

// record writes the finished rescues into the ledger; mu is held.
func (r *rescuer) record() {
	var done []ledger.Rescue
	for _, rescue := range r.last {
		if rescue.Done {
			done = append(done, ledger.Rescue(*rescue))
		}
	}
	r.ledger.Rescues.Set(&done)
}
