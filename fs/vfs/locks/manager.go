package locks

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/tasks"
	"dfs/fs/vfs/writeback"
)

// Config is what a Manager needs. Only Queue may be zero.
type Config struct {
	Meta      fs.Meta
	Table     *locktable.Table
	Client    *client.Client
	Cache     *cache.Cache
	Writer    *writeback.Writer
	Mappings  *mapped.Files
	Tasks     *tasks.Group
	OpTimeout time.Duration
	Logger    *slog.Logger
	Queue     interface {
		AwaitReleases(context.Context, fs.Ino) error
	} // see vfs.Queue
}

// Manager requests and releases the locks of one mount. Its methods may be called from any
// goroutine.
type Manager struct {
	cfg    Config
	table  *locktable.Table
	client *client.Client
	tasks  *tasks.Group
	life   context.Context // ends when the mount gives up on what is left

	lateWriteBack atomic.Pointer[MayStore] // see SetLateWriteBack
	lateLogged    sync.Once
}

// New returns a Manager.
func New(cfg Config) *Manager {
	return &Manager{cfg: cfg, table: cfg.Table, client: cfg.Client, tasks: cfg.Tasks, life: cfg.Tasks.Context()}
}

// Handle is an open file through which locks are taken. It must not be copied once it is in use.
type Handle struct {
	Inode *writeback.Inode
	lost  atomic.Bool
	state atomic.Pointer[ledger.Handle] // nil: the handle is in no ledger
}

// errLost is returned by all calls on a handle whose user relies on a lock that is gone.
var errLost = fmt.Errorf("a lock was lost with the session: %w", fs.ErrFenced)

// Lost returns an error if a lock that was taken through the handle was lost with its session.
func (h *Handle) Lost() error {
	if h.lost.Load() {
		return fmt.Errorf("inode %d: %w", h.Ino(), errLost)
	}
	return nil
}

// Ino implements locktable.Handle.
func (h *Handle) Ino() fs.Ino { return h.Inode.Ino() }

// LoseLock implements locktable.Handle.
func (h *Handle) LoseLock() {
	h.lost.Store(true)
	if s := h.state.Load(); s != nil {
		s.State.Failed.Store(true)
	}
}

// Record makes the handle keep its state in a ledger. After a call with nil and Manager.Close, it does
// not touch the record any more.
func (h *Handle) Record(s *ledger.Handle) { h.state.Store(s) }

// LedgerID implements locktable.Handle.
func (h *Handle) LedgerID() uint64 {
	if s := h.state.Load(); s != nil {
		return s.ID
	}
	return 0
}

// CountOwners is called by the lock table when owners get or lose their locks through the handle.
func (h *Handle) CountOwners(change int) {
	if s := h.state.Load(); s != nil {
		s.State.Locks.Add(int32(change))
	}
}

// background runs a task for the owner of a lock. It returns false if the mount is being closed.
// Then its locks end with its session.
func (m *Manager) background(l *fs.Lock, task func(*locktable.Owner)) bool {
	o := m.table.Use(l)
	started := m.tasks.Go(func() {
		defer m.table.Release(o)
		task(o)
	})
	if !started {
		m.table.Release(o)
	}
	return started
}
