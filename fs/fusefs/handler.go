package fusefs

import (
	"crypto/rand"
	"dfs/fs"
	"dfs/fs/fusefs/internal/checked"
	"dfs/fs/fusefs/internal/kernelcache"
	"dfs/fs/fusefs/internal/moved"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/fusefs/internal/randomreads"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// handler implements fuse.RawFileSystem by calls of package vfs. go-fuse calls its methods
// concurrently, and reuses the in and out structs and all buffers when a method returns. The embedded
// default implementation replies to other requests with ENOSYS.
type handler struct {
	fuse.RawFileSystem
	*protocol.Conn

	cache   *kernelcache.Cache
	checked *checked.Names
	moves   *moved.Tracker
	reader  *randomreads.Reader // nil: files that are read at random are not read ahead

	files    fileTable
	dirs     protocol.Handles[*vfs.DirHandle]
	root     rootCache
	losses   lossRecord
	pastName string // see virtual.Config
	cloner   cloner

	announced announcements

	hasStatusDir bool
}

func newHandler(cfg *Config, conn *protocol.Conn, kernel kernelcache.Notifier) *handler {
	conn.CacheTimeout, conn.ACL, conn.Tracer = cfg.CacheTimeout, !cfg.NoPermissionChecks, cfg.Tracer
	cache := kernelcache.New(conn, kernel)
	return &handler{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		Conn:          conn,
		hasStatusDir:  cfg.StatusFiles != nil,
		cache:         cache,
		checked:       checked.New(conn, cache.DropNamesIn),
		moves:         moved.New(conn, cache),
		pastName:      fs.SnapshotDir + "-" + rand.Text(),
		cloner:        cloner{cache: cache, unchecked: !conn.ACL, jobs: map[string]*cloneJob{}},
		root: rootCache{gone: func() bool {
			_, gone := cfg.FS.SinceContact()
			return gone
		}},
	}
}

func (f *handler) String() string { return "dfs" }

// close releases the open files and directories. After an aborted connection the kernel sends no
// RELEASE for them.
func (f *handler) close() {
	f.cache.Close()
	for _, file := range f.files.Drain() {
		file.release()
	}
	for _, dir := range f.dirs.Drain() {
		dir.Release()
	}
}

// fillCreated fills in the reply for a name that this request has created.
func (f *handler) fillCreated(r *protocol.Request, name string, out *fuse.EntryOut, a *fs.Attr) {
	f.moves.Created(r, name, a)
	f.checked.Changed(r, fs.Name{Dir: r.Ino(), Name: name}, a.Ino)
	since := f.cache.Names.Stamp()
	valid := f.cache.Names.Admit(r, since, name, a, f.FS.NameValid(r.Ino(), name, a.Ino))
	f.FillEntry(out, a, vfs.Validity{Entry: valid})
}
