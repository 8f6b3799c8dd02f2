package locks

import (
	"context"

	"dfs/fs"
	"dfs/fs/vfs/locktable"
)

// SetLateWriteBack says that the kernel may send stores to a mapping after it has reported the
// pages as dropped. Then an unlock cannot pass them on to another mount.
func (m *Manager) SetLateWriteBack() { m.lateWriteBack.Store(true) }

// mayLoseStores reports whether a lock must be refused, because stores to mappings of the file that
// are made under it could be lost: the kernel writes back late, programs here store to the file,
// and another mount has it open.
func (m *Manager) mayLoseStores(ctx context.Context, o *locktable.Owner, h *Handle) (bool, error) {
	if !m.lateWriteBack.Load() || !h.Inode.HasHadStores() {
		return false, nil
	}
	a, err := m.call(ctx, o, fs.LockCall{Action: fs.LockTest, Lock: noLock(h.Ino())}, func(fs.LockState) {})
	if err != nil || !a.OpenElsewhere {
		return false, err
	}
	m.lateLogged.Do(func() {
		m.cfg.Logger.Error("locks on a file fail with ENOLCK: programs store to a shared mapping of it, "+
			"another mount has it open, and kernels before Linux 6.16 can lose such stores; "+
			"use the file (SQLite in WAL mode, for example) from one mount, or a newer kernel",
			"ino", h.Ino())
	})
	return true, nil
}
