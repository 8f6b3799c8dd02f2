package vfs

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/writeback"
)

// Kept is an open file or directory that outlives this process. One of File and Dir is set.
type Kept struct {
	File *Handle
	Dir  *DirHandle
}

// keptHandles has the handles that are in the ledger.
type keptHandles struct {
	mu         sync.Mutex
	handles    map[*ledger.Handle]Kept
	lostStores []*ledger.Handle // the records with that flag
}

func (k *keptHandles) add(record *ledger.Handle, h Kept) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.handles == nil {
		k.handles = map[*ledger.Handle]Kept{}
	}
	k.handles[record] = h
	if record.LostStores {
		k.lostStores = append(k.lostStores, record)
	}
}

// mayBeMapped reports whether programs can store to a mapping of a handle.
func mayBeMapped(r *ledger.Handle) bool {
	return !r.IsDir && r.Flags&syscall.O_ACCMODE == syscall.O_RDWR
}

// loseStores fails the handles through which a file may be mapped. A program then gets SIGBUS instead
// of the old content of a page.
func (k *keptHandles) loseStores(ino fs.Ino) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for r, h := range k.handles {
		if r.Ino == ino && mayBeMapped(r) && !r.LostStores {
			r.State.Failed.Store(true)
			h.File.failed.Store(true)
			r.LostStores, k.lostStores = true, append(k.lostStores, r)
		}
	}
}

// mayStore returns an error while a mapping that has lost stores may still exist. The kernel shares pages
// between mappings, and writes them back through any handle.
func (k *keptHandles) mayStore(ino fs.Ino) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if slices.ContainsFunc(k.lostStores, func(r *ledger.Handle) bool { return r.Ino == ino }) {
		return lostEarlier(fmt.Sprintf("stores to inode %d are lost, and no others count until all programs have closed it", ino))
	}
	return nil
}

func (k *keptHandles) all() map[*ledger.Handle]Kept {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.handles)
}

// Keep records a new handle, so that the next process of the mount has it, too. id is the front end's
// number for it, and request that of the request which has opened it.
func (h *Handle) Keep(id, request uint64) {
	h.record = h.f.keep(h.Ino(), Kept{File: h}, id, request, h.flags, h.lockLosses)
	h.locks.Record(h.record)
}

// Keep is Handle.Keep for a directory.
func (d *DirHandle) Keep(id, request uint64) {
	var flags uint32
	if d.NoAtime {
		flags = dirNoAtime
	}
	d.record = d.f.keep(d.Ino(), Kept{Dir: d}, id, request, flags, 0)
}

// dirNoAtime is the only flag in the record of a directory.
const dirNoAtime = 1

// recordEnd records where the listing ends; mu is held.
func (d *DirHandle) recordEnd() {
	if d.record != nil {
		d.record.Until = d.until
	}
}

func (e *engine) keep(ino fs.Ino, h Kept, id, request uint64, flags uint32, lockLosses uint64) *ledger.Handle {
	r := e.ledger.Handles.Reserve()
	r.ID, r.Request, r.LockLosses, r.Until, r.Flags, r.IsDir = id, request, lockLosses, 0, flags, h.Dir != nil
	r.State.Locks.Store(0)
	r.State.Failed.Store(false)
	r.LostStores = false
	_, cursor := h.inode()
	cursor.KeepIn(r)
	e.ledger.Name(ino, &r.Name)
	e.ledger.Handles.Publish(r, uint64(ino))
	e.kept.add(r, h)
	return r
}

// unkeep removes the record of a handle, if it has one.
func (e *engine) unkeep(record *ledger.Handle) {
	if record == nil {
		return
	}
	e.kept.mu.Lock()
	delete(e.kept.handles, record)
	e.kept.lostStores = slices.DeleteFunc(e.kept.lostStores, func(r *ledger.Handle) bool { return r == record })
	e.kept.mu.Unlock()
	e.ledger.Handles.Remove(record)
}

// Release closes the handle.
func (k Kept) Release() {
	if k.File != nil {
		k.File.Release()
	} else {
		k.Dir.Release()
	}
}

func (k Kept) inode() (*writeback.Inode, *writeback.ErrorCursor) {
	if k.File != nil {
		return k.File.n, &k.File.errs
	}
	return k.Dir.n, &k.Dir.errs
}
