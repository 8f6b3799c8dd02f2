package vfs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/locks"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/session"
)

// This file takes a mount over from a process that has left or died; see fs/internal/ledger/DESIGN.md.

// Predecessor is what an earlier process of the mount has left in its ledger.
type Predecessor struct {
	Ledger   *ledger.Ledger
	Handover *ledger.Handover // nil: the process has died
	Handles  []*ledger.Handle
	Changes  []*ledger.Change
	Bases    []*ledger.Base

	sessions *ledger.Sessions
	rescues  *[]ledger.Rescue
	items    []*ledger.Item // from which the following three come
	locks    []ledger.LockOwner
	mappings []ledger.Mapping
	leases   []fs.Lease // that the mappings rely on
}

// LoadPredecessor reads the ledger of a process that has left or died.
func LoadPredecessor(l *ledger.Ledger) (p *Predecessor, err error) {
	if err := l.Load(); err != nil {
		return nil, err
	}
	p = &Predecessor{Ledger: l, Handles: l.Handles.Inherited(), Changes: l.Changes.Inherited(),
		Bases: l.Bases.Inherited()}
	locks := l.Heap.Inherited(ledger.KindLocks)
	files, twins := l.Heap.Inherited(ledger.KindMapping), l.Heap.Inherited(ledger.KindTwin)
	p.items = slices.Concat(locks, files, twins)
	if p.Handover, err = l.Handover.Get(); err != nil {
		return nil, err
	}
	if p.locks, err = locktable.Recorded(locks, p.Handles); err != nil {
		return nil, err
	}
	if p.rescues, err = l.Rescues.Get(); err != nil {
		return nil, err
	}
	if p.sessions, err = l.Sessions.Get(); p.sessions == nil {
		return nil, cmp.Or(err, fmt.Errorf("the state of the mount has no session: %w", fs.ErrInvalid))
	}
	p.mappings, p.leases, err = mapped.Recorded(files, twins, p.sessions.Latest.ID)
	return p, err
}

// hasLeftLog reports whether the process has died, and the ledger has its unsynced work, locks and
// mappings.
func (p *Predecessor) hasLeftLog() bool { return p.Handover == nil && p.Ledger.IsLogged() }

// Continue is New for a mount that has a predecessor. It changes nothing, and needs no cluster. The front
// end sets its cache and then calls Resume, before any other method.
func Continue(ctx context.Context, cfg Config, meta fs.Meta, blobs Blobs, p *Predecessor) (*FS, error) {
	var used *ledger.Session
	if p.Handover != nil {
		used = p.Handover.Session
	}
	f, err := assemble(ctx, cfg, meta, blobs, p.Ledger, func(cfg client.Config) (*client.Client, error) {
		if p.hasLeftLog() {
			return client.Recover(cfg, p.sessions), nil
		}
		return client.Continue(cfg, p.sessions, used), nil
	})
	if err != nil {
		return nil, err
	}
	f.detached.Store(true)
	if err := f.redo.Inherit(p.Bases); err != nil {
		return nil, err
	}
	for _, rescue := range *cmp.Or(p.rescues, new([]ledger.Rescue)) {
		f.rescuer.last = append(f.rescuer.last, new(Rescue(rescue)))
	}
	return f, nil
}

// Resume takes over from p, and returns its handles, in the order of p.Handles. newest is the number of the
// newest request that programs have made so far. The front end serves requests afterwards.
func (f *FS) Resume(p *Predecessor, newest uint64) []Kept {
	f.ledger.Handover.Set(nil) // if this process dies from now on, the next one must not rely on it
	f.detached.Store(false)
	h := p.Handover
	if h == nil {
		h = f.assessCrash(p, newest)
	}
	f.inheritWork(p)
	f.writer.InheritErrors(p.Changes)
	for dir, code := range h.LateDirs {
		if dir != 0 {
			f.writer.Losses().InheritCode(dir, losses.OfMetadata, code)
		}
	}
	f.writer.InheritDropped(h.Dropped)
	kept := f.reopen(p.Handles, h)
	for _, c := range p.Changes {
		f.ledger.Changes.Remove(c)
	}
	f.client.Nodes.Restore(h)
	f.client.Pins.Requested(h.PinRequests...)
	if h.EndedUpto > 0 {
		f.client.Origins.End(h.EndedWithLocks, h.EndedUpto)
	}
	isExclusive := map[fs.Ino]bool{}
	for _, l := range h.Leases {
		isExclusive[l.Ino] = l.Mode == fs.LeaseExclusive
	}
	for _, m := range h.Mappings {
		f.mappings.Restore(f.client.Inherited(), &m, isExclusive[m.Ino])
	}
	for _, item := range p.items {
		f.ledger.Heap.Remove(item)
	}
	f.cache.Adopt(h)
	f.start(f.dropUnleasedPages(h))
	return kept
}

// inheritWork makes the redo log of a process that has died the backlog. Its removed files stay
// pinned until that is delivered, because the trash needs their data.
func (f *FS) inheritWork(p *Predecessor) {
	if !p.hasLeftLog() {
		return
	}
	f.redo.BeginBacklog(false)
	f.backlogPins = f.redo.Unnamed()
	for _, ino := range f.backlogPins {
		f.client.Pins.HoldAgain(ino)
	}
}

// deliver implements client.Hooks.Deliver.
func (f *FS) deliver(ctx context.Context, s *session.Session) error {
	if err := f.writer.Deliver(ctx, s); err != nil {
		return err
	}
	for _, ino := range f.backlogPins {
		f.client.Pins.Release(ino)
	}
	f.backlogPins = nil
	return nil
}

// assessCrash returns the Handover that a process would have written before its death, without the
// session.
func (f *FS) assessCrash(p *Predecessor, newest uint64) *ledger.Handover {
	h := &ledger.Handover{HasCursors: true} // those of version 0.1.0 are zero, so they report each loss again
	first := f.ledger.FirstNumber()
	h.Locks = ledger.Locks{Call: first, Ticket: first, Died: first}
	if p.hasLeftLog() {
		h.Locks.Owners, h.Mappings, h.Leases = p.locks, p.mappings, p.leases
	} else {
		f.failUnlogged(p, h, newest)
	}
	h.EndedWithLocks, h.EndedUpto = true, f.ledger.LockedUpto.Load()
	seen := map[fs.Ino]bool{}
	for _, r := range p.Handles {
		if !seen[r.Ino] {
			seen[r.Ino] = true
			unknown := fs.Attr{Ino: r.Ino, Type: fs.TypeRegular, Nlink: 1} // any reply replaces them
			if r.IsDir {
				unknown.Type = fs.TypeDir
			}
			h.Inodes = append(h.Inodes, ledger.Inode{Attr: unknown})
		}
	}
	return h
}

// failUnlogged fails the handles whose writes or locks have died with a process that had no redo log.
func (f *FS) failUnlogged(p *Predecessor, h *ledger.Handover, newest uint64) {
	changed, hadLocks := map[fs.Ino]bool{}, false
	for _, c := range p.Changes {
		changed[c.Ino] = changed[c.Ino] || c.Unsynced.Load()
	}
	for _, r := range p.Handles {
		isLocked, writable := r.State.Locks.Load() > 0, !r.IsDir && isWritable(r.Flags)
		if isLocked || writable && changed[r.Ino] {
			r.State.Failed.Store(true)
		}
		hadLocks, r.LostStores = hadLocks || isLocked, r.LostStores || mayBeMapped(r) && changed[r.Ino]
		if writable { // other mounts may change the pages that programs have stored to
			h.Mappings = append(h.Mappings, ledger.Mapping{Ino: r.Ino, Fenced: true})
		}
	}
	if hadLocks {
		f.ledger.LockLosses.Add(1)
		f.ledger.LockedUpto.Store(newest)
	}
}

// reopen makes handles for the records of an earlier process, with their locks.
func (f *FS) reopen(records []*ledger.Handle, h *ledger.Handover) []Kept {
	kept, lockHandles := make([]Kept, len(records)), map[uint64]locktable.Handle{}
	for i, r := range records {
		f.client.Pins.HoldAgain(r.Ino) // the session has the pin, or gets it when it attaches
		n := f.writer.Use(r.Ino)
		if r.IsDir {
			kept[i].Dir = &DirHandle{f: f, n: n, limit: listMin, record: r, until: r.Until, NoAtime: r.Flags == dirNoAtime}
		} else {
			n.Open(isWritable(r.Flags))
			file := &Handle{f: f, n: n, flags: r.Flags, locks: locks.Handle{Inode: n}, lockLosses: r.LockLosses, record: r}
			file.failed.Store(r.State.Failed.Load())
			defer r.State.Locks.Add(-r.State.Locks.Load()) // after the table has counted them anew
			file.locks.Record(r)
			kept[i].File, lockHandles[r.ID] = file, &file.locks
		}
		_, cursor := kept[i].inode()
		if *cursor = losses.CursorOf(r); !h.HasCursors {
			*cursor, r.LostStores = n.InheritCursor(h.Late[r.ID]), false
			cursor.KeepIn(r)
		}
		f.kept.add(r, kept[i])
	}
	for i := range h.Inodes {
		n := f.writer.Use(h.Inodes[i].Attr.Ino)
		n.Restore(&h.Inodes[i])
		n.Release()
	}
	f.lockTable.Restore(f.client.Inherited(), &h.Locks, lockHandles)
	return kept
}

const (
	// dropsAtOnceMax is for how many files dropUnleasedPages waits at the same time.
	dropsAtOnceMax = 64
	// dropsAwaited is how long the session of a dead process lasts for the sake of these drops.
	dropsAwaited = 250 * time.Millisecond
)

// dropUnleasedPages has the kernel drop the pages of open files that no lease covers. That runs in the
// background, because it waits for READs, and these may wait for a session. So await does not wait for
// long.
func (f *FS) dropUnleasedPages(h *ledger.Handover) (await func()) {
	leased := map[fs.Ino]bool{}
	for _, l := range h.Leases {
		leased[l.Ino] = true
	}
	ctx, dropped := context.WithTimeout(f.tasks.Context(), dropsAwaited)
	f.tasks.Go(func() {
		defer dropped()
		var dropping errgroup.Group
		dropping.SetLimit(dropsAtOnceMax)
		for _, n := range h.Inodes {
			if leased[n.Attr.Ino] || n.Attr.IsDir() {
				continue
			}
			dropping.Go(func() error {
				for !f.cache.DropPages(n.Attr.Ino) && !f.tasks.Stopped() { // each attempt waits for a second
				}
				return nil
			})
		}
		_ = dropping.Wait() // none fails
	})
	return func() { <-ctx.Done() }
}
