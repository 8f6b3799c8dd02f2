// Package protocol has the parts of the FUSE protocol that all layers of a mount use: node ids, the
// context and the counters of a request, errnos, the encoding of replies, and notifications.
// A handler runs each request by [Conn.Do].
//
// Caveat: go-fuse reuses the structs and buffers of a request when its handler returns.
package protocol

import (
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/calltrace"
	"dfs/fs/spans"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/time/rate"
)

// Conn is the state of a FUSE connection that all layers share. The settings in it do not change
// while requests are served.
type Conn struct {
	FS       *vfs.FS
	Device   *Device
	Logger   *slog.Logger
	Tracer   spans.Tracer          // nil: no traces
	MayWait  func(unique uint64)   // see dispatch.Server.MayWait
	IsHelper func(pid uint32) bool // reports whether a thread is a helper process of the mount
	PathOf   func(fs.Ino) string   // returns the path by which programs have reached an inode

	IsServing func(unique uint64) bool // see dispatch.Server.IsServing

	AfterRequest func(*Request, syscall.Errno) // is called before each reply

	DeviceNumber string // of the filesystem: MAJOR:MINOR
	Can          Features
	ACL          bool          // the kernel checks permissions and ACLs
	CacheTimeout time.Duration // minimum time for which the kernel caches names and attributes
	Generation   uint32        // of all inodes in the present

	RootReaders atomic.Int32 // LOOKUPs and READDIRs in flight, which may share the kernel's lock on the root

	Stats     Counters
	Delays    Delays
	Trace     calltrace.Log
	threads   threads
	last      [1024]lastRequest // by the id of the thread
	inner     innerMounts
	fetchTurn chan struct{} // see BeforeFetch
	errors    *errorLog
	followUps followUps
	idPrefix  string // of the request ids of this mount
}

// NewConn returns a Conn for the descriptor fd. It assumes a kernel with all features.
func NewConn(engine *vfs.FS, fd int, logger *slog.Logger) *Conn {
	return &Conn{
		FS:           engine,
		Device:       &Device{fd: fd},
		Logger:       logger,
		MayWait:      func(uint64) {},
		IsServing:    func(uint64) bool { return false },
		AfterRequest: func(*Request, syscall.Errno) {},
		IsHelper:     func(uint32) bool { return false },
		Can:          Features{Epoch: true, MapDirect: true, Syncfs: true, Stacks: true, Walks: true, ReadAhead: true},
		Generation:   generationOf(engine.Cluster()),
		errors:       &errorLog{logger: logger, limit: rate.NewLimiter(rate.Every(time.Second), 10)},
		fetchTurn:    make(chan struct{}, 1),
		idPrefix:     "m" + strconv.FormatUint(uint64(rand.Uint32()), 36) + "-",
	}
}

// Panicked replies to a request with EIO if its method has panicked. The mount goes on.
func (c *Conn) Panicked(cause any) fuse.Status {
	c.Stats.panics.Add(1)
	c.Logger.Error("panic in a filesystem call", "panic", cause, "stack", string(debug.Stack()))
	return fuse.EIO
}

// CachesNames reports whether the kernel may cache names; see package dentries.
func (c *Conn) CachesNames() bool { return c.Can.Epoch && c.ACL }

// Features says what the kernel can do for this mount. The mount takes them from the flags of INIT,
// or tries them out. It never looks at the kernel's version, because distributions backport.
type Features struct {
	Epoch     bool // the kernel speaks protocol 7.44, which has FUSE_NOTIFY_INC_EPOCH
	MapDirect bool // programs can map a handle that bypasses the page cache
	Syncfs    bool // sync(2) and syncfs(2) reach the mount
	Stacks    bool // procfs.HoldsRenameLocks works
	Walks     bool // procfs.MayWalkPath works
	ReadAhead bool // the kernel reads as far ahead as configured
}

// LateWriteBack reports whether the kernel may send pages of a shared mapping after it has dropped
// them. No flag tells, but Linux 6.16 ended that and introduced the epoch.
func (f Features) LateWriteBack() bool { return !f.Epoch }
