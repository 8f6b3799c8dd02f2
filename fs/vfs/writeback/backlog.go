package writeback

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/baseline"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// This file connects the Writer with the backlog of the redo log: the work of a process that has
// died, or of a session that has ended.

// backlog is what the Writer knows of that work, besides the log.
type backlog struct {
	// files has the inodes as they were at the end of the session. After a crash it has none. A map
	// never changes once it is stored.
	files        atomic.Pointer[map[fs.Ino]*Unsynced]
	isDelivering atomic.Bool
	refusal      error // see causeOf; only Deliver uses it
}

// addFiles is called by one goroutine at a time.
func (b *backlog) addFiles(files []Unsynced) {
	all := map[fs.Ino]*Unsynced{}
	if earlier := b.files.Load(); earlier != nil {
		all = maps.Clone(*earlier)
	}
	for i := range files {
		all[files[i].Attr.Ino] = &files[i]
	}
	b.files.Store(&all)
}

// file may return nil.
func (b *backlog) file(ino fs.Ino) *Unsynced {
	if files := b.files.Load(); files != nil {
		return (*files)[ino]
	}
	return nil
}

// OwesDelivery implements client.Hooks.OwesDelivery.
func (s *shared) OwesDelivery() bool { return s.redo.IsDue() }

// BacklogLeases implements client.Hooks.BacklogLeases.
func (s *shared) BacklogLeases() []fs.Base { return s.redo.Leases() }

// awaitDelivery waits until the backlog is committed or lost. Whoever has waited for flushes calls
// it afterwards, because these may have left their work to the log.
func (s *shared) awaitDelivery(ctx context.Context) error {
	if !s.redo.HasBacklog() {
		return nil
	}
	return s.awaitSession(ctx)
}

func (s *shared) awaitSession(ctx context.Context) error {
	if _, err := client.Bounded(ctx, s.client, s.client.AwaitSession); err != nil {
		return fmt.Errorf("deliver unsynced work: %w", err)
	}
	return nil
}

// EffectOf implements vfs.FS.EffectOf.
func (s *shared) EffectOf(ctx context.Context) (*redo.Effect, error) {
	request := requestOf(ctx)
	if !s.redo.MayBeRepeated(request) {
		return nil, nil
	}
	if s.redo.IsDue() {
		if err := s.awaitSession(ctx); err != nil {
			return nil, err
		}
	}
	return s.redo.EffectOf(request)
}

// Sending implements client.Hooks.Sending.
func (s *shared) Sending(ctx context.Context, tx *fs.Tx) func(*fs.TxResult) {
	return s.redo.Sending(requestOf(ctx), tx)
}

// Deliver implements client.Hooks.Deliver.
func (w *Writer) Deliver(ctx context.Context, s *session.Session) error {
	w.backlog.isDelivering.Store(true)
	defer w.backlog.isDelivering.Store(false)
	to := &courier{Writer: w, session: s}
	if err := w.redo.ResolveReceipts(ctx, to); err != nil {
		return fmt.Errorf("find out what interrupted calls have done: %w", err)
	}
	err := w.redo.Deliver(ctx, to, func(r redo.Report) {
		if !errors.As(r.Err, new(*redo.Conflict)) {
			w.backlog.refusal = causeOf(w.backlog.refusal, r.Err)
		}
		w.reportDelivery(r)
	}, func(files []redo.File, entries []*redo.Entry) {
		w.save(w.unsyncedOf(files), w.backlog.refusal)
		w.keep(w.backlog.refusal, entries)
		w.backlog.refusal = nil
	})
	switch {
	case errors.Is(err, redo.ErrFatal):
		w.cfg.Ledger.Halted.Store(true)
		w.log.Error("the mount refuses all changes until it is mounted again", "err", err)
		w.DropBacklog(err)
	case err != nil:
		return fmt.Errorf("deliver unsynced work: %w", err)
	default:
		w.backlog.files.Store(nil)
	}
	return to.excludeEarlierProcesses(ctx)
}

func (w *Writer) reportDelivery(r redo.Report) {
	n := w.Use(r.Ino) // its release removes an entry that has no reader
	defer n.Release()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reportLoss(r.Err, r.OfData)
}

// DropBacklog gives up on the backlog. Config.Rescue gets its files, and Config.Keep its entries.
// Deliver must not be running.
func (w *Writer) DropBacklog(cause error) {
	if !w.redo.IsDue() {
		return
	}
	mayRead := w.redo.MayRead()
	if mayRead {
		w.save(w.unsyncedOf(w.redo.Unsent()), cause)
	}
	w.redo.Drop(func(entries []*redo.Entry) {
		if mayRead {
			w.keep(cause, entries)
		}
		for _, ino := range w.redo.Inodes() {
			w.reportDelivery(redo.Report{Ino: ino, OfData: true, Err: cause})
		}
	})
	w.backlog.files.Store(nil)
}

// unsyncedOf returns what a rescue needs of some inodes in the backlog. After a crash the mount
// knows nothing of their directories, so "dfs rescue" puts them beside their names.
func (w *Writer) unsyncedOf(files []redo.File) (list []Unsynced) {
	for _, f := range files {
		if u := w.backlog.file(f.Attr.Ino); u != nil {
			list = append(list, *u)
		} else if f.Attr.Type == fs.TypeRegular && f.Attr.Nlink > 0 && (f.IsNew || len(f.Data) > 0) {
			list = append(list, Unsynced{Attr: f.Attr, Data: f.Data, Committed: f.Committed, IsNew: f.IsNew,
				Dir: baseline.Directory{Ino: w.directoryOf(f.Attr.Ino), IsPartial: true}})
		}
	}
	return list
}
