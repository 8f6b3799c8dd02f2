package locks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/writeback"
)

// A program that gets a lock sees everything that was written or stored before the last write lock
// was released, on any mount. See DESIGN.md, "Stores through mappings".

// shareWritten makes visible to other mounts what o has written to n, and stored in mappings of n,
// before o unlocks l's range. If other mounts have the file open, stores are durable then, too:
// SQLite there would write over committed rows if it saw an older index. After an error o must keep
// a write lock, and the call may be repeated. Lost data is no error here: fsync and close report
// it.
func (m *Manager) shareWritten(ctx context.Context, n *writeback.Inode, o *locktable.Owner, l *fs.Lock) (err error) {
	isWriteLock, openElsewhere := m.table.HoldsWrite(o, l.Start, l.End)
	ctx, cancel := context.WithTimeout(ctx, m.cfg.OpTimeout)
	defer cancel()
	if isWriteLock && m.othersNeedStores(n.Ino(), openElsewhere) {
		err = m.cfg.Writer.FlushMappings(ctx, n.Ino())
		if !m.cfg.Cache.IsOpenOnlyHere(n.Ino()) {
			m.table.Recalled(n.Ino()) // only a grant by the leader can spare the next unlock this flush
		}
	}
	if err == nil {
		err = n.Flush(ctx)
	}
	if err == nil && isWriteLock {
		err = n.AwaitStrayPages(ctx)
	}
	if err == nil || errors.Is(err, fs.ErrStale) { // nobody else uses a file that is removed
		return nil
	}
	if isWriteLock && fs.MayRetry(err) {
		return fmt.Errorf("other mounts cannot see yet what was written to inode %d under a lock: %w", n.Ino(), err)
	}
	m.cfg.Logger.Warn("a lock is given up, but other mounts do not see all that was written under it", "ino", n.Ino(), "err", err)
	return nil
}

// hasSharedAll reports whether shareWritten has nothing to do. It never waits.
func (m *Manager) hasSharedAll(n *writeback.Inode, o *locktable.Owner, l *fs.Lock) bool {
	isWriteLock, openElsewhere := m.table.HoldsWrite(o, l.Start, l.End)
	return !(isWriteLock && m.othersNeedStores(n.Ino(), openElsewhere)) && n.IsFlushedForOthers()
}

// othersNeedStores reports whether this mount may have stores to mappings of a file that other
// mounts must see after an unlock. openElsewhere says that another mount is known to have the file open.
func (m *Manager) othersNeedStores(ino fs.Ino, openElsewhere bool) bool {
	return m.cfg.Mappings.HasTwins(ino) || m.mayHaveStores(ino) && (openElsewhere || !m.cfg.Cache.IsOpenOnlyHere(ino))
}

// mayHaveStores reports whether stores to mappings of a file may be in the kernel, or wait for a
// flush. A failed attempt to share them leaves them unflushed, but has dropped the kernel's pages.
func (m *Manager) mayHaveStores(ino fs.Ino) bool {
	return m.cfg.Mappings.Has(ino) || m.cfg.Writer.MayHaveUnflushedStores(ino)
}

// shareStores is called before the leader can let another mount lock a file that was delegated to
// this one. Until now, unlocking has left in the kernel what was stored in mappings of the file.
// After an error the call may be repeated. Lost data is no error here, as in shareWritten.
func (m *Manager) shareStores(ctx context.Context, ino fs.Ino) error {
	if !m.mayHaveStores(ino) {
		return nil
	}
	if err := m.cfg.Writer.FlushMappings(ctx, ino); err != nil && fs.MayRetry(err) {
		return fmt.Errorf("other mounts cannot see yet what was stored in a mapping of inode %d: %w", ino, err)
	}
	return nil
}

// dropStalePages has the kernel drop pages that it got without a lease. A program that has just been
// granted a lock must see what was stored before. A page that is on its way to the kernel may be
// such a page, too. A signal does not end the call, because the program has the lock already.
func (m *Manager) dropStalePages(ctx context.Context, ino fs.Ino) error {
	reads, cancel := context.WithTimeout(m.waitContext(ctx), client.WaitsMax*m.cfg.OpTimeout) // no read takes longer
	defer cancel()
	if err := m.cfg.Mappings.AwaitReads(reads, ino); err != nil {
		return fmt.Errorf("a page of inode %d is still being read: %w", ino, err)
	}
	ctx, cancel = context.WithTimeout(m.life, m.localTimeout())
	defer cancel()
	for m.cfg.Mappings.MayBeStale(ino) && !m.cfg.Cache.DropPages(ino) {
		if ctx.Err() != nil {
			return fmt.Errorf("the kernel does not drop old pages of inode %d: %w", ino, fs.ErrUnavailable)
		}
	}
	return nil
}

// waitContext returns the context for a wait that a signal should not end. On a hard mount it ends when
// the program is killed.
func (m *Manager) waitContext(ctx context.Context) context.Context {
	if m.cfg.OpTimeout != client.Forever {
		return m.life
	}
	if request, ok := ctx.Value(requestKey{}).(context.Context); ok {
		return request
	}
	return ctx
}

type requestKey struct{}

// Interruptible returns a context for a request that waits for a lock. interrupt ends the wait for the
// lock, but not the work before and after it.
func Interruptible(request context.Context) (_ context.Context, interrupt func()) {
	return context.WithCancel(context.WithValue(request, requestKey{}, request))
}

// localTimeout bounds waits for the kernel and for this mount. These must end on a hard mount, too.
func (m *Manager) localTimeout() time.Duration { return min(m.cfg.OpTimeout, time.Minute) }

// MayStore reports whether a process has a shared, writable mapping of a file. It may be slow.
type MayStore func(pid uint32, ino fs.Ino) bool

// SetLateWriteBack says that the kernel may send stores to a mapping after it has reported the
// pages as dropped. Then an unlock cannot pass them on to another mount.
func (m *Manager) SetLateWriteBack(mayStore MayStore) { m.lateWriteBack.Store(&mayStore) }

// mayLoseStores reports whether a lock must be refused, because writes to a memory mapping of the
// file could be lost. That is so if three things hold. The kernel writes pages back late. Another
// mount has the file open. And programs on this mount have written to a mapping of it, or the
// caller has a writable one.
func (m *Manager) mayLoseStores(ctx context.Context, o *locktable.Owner, h *Handle, pid uint32) (bool, error) {
	mayStore := m.lateWriteBack.Load()
	if mayStore == nil {
		return false, nil
	}
	if !h.Inode.HasHadStores() { // the kernel reports stores late, and never reports mappings
		isAlone, recalled := m.table.Delegated(h.Ino())
		if isAlone && !recalled || !h.Inode.HasWriters() || !(*mayStore)(pid, h.Ino()) {
			return false, nil
		}
	}
	a, err := m.call(ctx, o, fs.LockCall{Action: fs.LockTest, Lock: noLock(h.Ino())}, func(fs.LockState) {})
	if err != nil || !a.OpenElsewhere {
		return false, err
	}
	m.lateLogged.Do(func() {
		m.cfg.Logger.Error("locks on a file fail with ENOLCK: programs map it for writing, "+
			"another mount has it open, and kernels before Linux 6.16 can lose such stores; "+
			"use the file (SQLite in WAL mode, for example) from one mount, or a newer kernel",
			"ino", h.Ino())
	})
	return true, nil
}
