package fusefs

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// front answers the requests of the kernel. go-fuse calls its methods concurrently; see package
// dispatch. The in and out structs and all buffers are used for other requests when the method
// returns. The embedded default implementation answers other requests with ENOSYS.
type front struct {
	fuse.RawFileSystem

	fs         *vfs.FS
	cache      time.Duration // minimum time for which the kernel caches names and attributes; see Config
	generation uint32        // of all inodes
	can        features
	acl        bool // the kernel checks ACLs
	logger     *slog.Logger
	errors     *errorLog
	tracer     spans.Tracer // nil: no traces

	requests string // prefix of the request ids of this mount

	stats    counters
	files    handles[*file]
	dirs     handles[*vfs.DirHandle]
	unleased sync.Map // inodes whose pages will be dropped soon; see front.uncovered
	stale    sync.Map // inodes whose pages the next OPEN must drop; see front.handle
	// restorations has a *restoration for each directory to which a snapshot is being copied.
	restorations   sync.Map
	pages          pages
	names          toldNames
	losses         lossRecord
	followUps      followUps
	growth         *growth
	kernel         notifier
	root           root
	places         places
	unmoved        failedMoves
	standIns       atomic.Uint64
	mover          *mover        // nil: moved directories stay at their old place in the kernel
	reader         *regionReader // nil: files that are read at random are not read ahead
	dev            *device
	awaitWriteBack func(context.Context) error // see dispatch.Server.AwaitWriteBack
	mayWait        func(unique uint64)         // see dispatch.Server.MayWait
}

func newFront(cfg *Config, dev *device) *front {
	return &front{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		fs:            cfg.FS,
		cache:         cfg.CacheTimeout,
		acl:           !cfg.NoPermissionChecks,
		logger:        cfg.Logger,
		errors:        newErrorLog(cfg.Logger),
		tracer:        cfg.Tracer,
		dev:           dev,
		kernel:        dev,
		mayWait:       func(uint64) {},
		generation:    generationOf(cfg.FS.Cluster()),
		can:           allFeatures,
		growth:        newGrowth(),
		requests:      "m" + strconv.FormatUint(uint64(rand.Uint32()), 36) + "-",
		root: root{gone: func() bool {
			_, gone := cfg.FS.SinceContact()
			return gone
		}},
	}
}

// String implements fuse.RawFileSystem.
func (f *front) String() string { return "dfs" }

// close releases the open files and directories. After an aborted connection the kernel sends no
// RELEASE for them.
func (f *front) close() {
	f.growth.close()
	for _, file := range f.files.drain() {
		file.release()
	}
	for _, dir := range f.dirs.drain() {
		dir.Release()
	}
}

// panicked answers a request with EIO if its method has panicked. The mount goes on.
func (f *front) panicked(cause any) fuse.Status {
	f.stats.panics.Add(1)
	f.logger.Error("panic in a filesystem call", "panic", cause, "stack", string(debug.Stack()))
	return fuse.EIO
}

// Node ids from firstStandIn up are those of stand-ins; see front.standIn. The lower bits, below
// standInShift, are the inode number. The bits above distinguish stand-ins for the same directory.
const (
	firstStandIn uint64 = 1 << 62
	standInShift        = 42
)

// inoOf returns the inode number of a FUSE node id. They are equal, except for stand-ins and for the
// root of the mount: its node id is always 1, even if the mount shows only a subtree. nodeOf is the
// inverse.
func (f *front) inoOf(node uint64) fs.Ino {
	if node == fuse.FUSE_ROOT_ID {
		return f.fs.Root()
	}
	if node >= firstStandIn {
		node &= 1<<standInShift - 1
	}
	return fs.Ino(node)
}

func (f *front) nodeOf(ino fs.Ino) uint64 {
	if ino == f.fs.Root() {
		return fuse.FUSE_ROOT_ID
	}
	return uint64(ino)
}

// fillEntry fills in the answer for a name. The kernel may not cache the attributes in it: the
// inode may not exist in the kernel yet, and then an invalidation finds nothing to invalidate.
func (f *front) fillEntry(out *fuse.EntryOut, a *fs.Attr, v vfs.Validity) {
	out.NodeId = f.nodeOf(a.Ino)
	out.Generation = uint64(f.generation)
	out.SetEntryTimeout(f.entryTimeout(v))
	out.SetAttrTimeout(f.cache)
	fillAttr(&out.Attr, a)
}

// fillCreated fills in the answer for a name that this request has created.
func (f *front) fillCreated(r *request, name string, out *fuse.EntryOut, a *fs.Attr) {
	f.noteOwnName(a, r.in.NodeId, name)
	f.fillEntry(out, a, vfs.Validity{Entry: f.fs.NameValid(r.ino(), name, a.Ino)})
}

// entryTimeout returns how long the kernel may cache a name. Without the epoch it must not: the
// other way to invalidate a name may wait for a request in flight.
func (f *front) entryTimeout(v vfs.Validity) time.Duration {
	if !f.can.epoch {
		return f.cache
	}
	return max(v.Entry, f.cache)
}

func (f *front) fillAttrOut(out *fuse.AttrOut, a *fs.Attr, valid time.Duration) {
	out.SetTimeout(max(valid, f.cache))
	fillAttr(&out.Attr, a)
}
