package fusefs

import (
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs/internal/kernelcache"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/fusefs/internal/randomreads"
	"dfs/fs/vfs"
)

// file is an open file of the kernel, the result of one OPEN or CREATE.
//
// A vfs handle either always appends or never. The kernel mixes both on one file: fcntl(2) can
// change O_APPEND, and the kernel writes back pages of a shared mapping through any file that is
// open for writing. So there is a second handle of the other kind, which is opened when it is first
// needed.
type file struct {
	h     *vfs.Handle
	ino   fs.Ino
	flags uint32 // of h

	random randomreads.History

	replaceToken atomic.Pointer[[16]byte] // see replace.go

	mu     sync.Mutex
	second *vfs.Handle
	closed bool
}

// handle returns the vfs handle for a write, depending on whether it appends.
func (o *file) handle(r *protocol.Request, cache *kernelcache.Cache, appends bool) (*vfs.Handle, error) {
	if appends == (o.flags&unix.O_APPEND != 0) {
		return o.h, nil
	}
	if err := o.h.LockLost(); err != nil { // file locks belong to the first handle
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.second != nil || o.closed {
		return o.second, o.usable()
	}
	_, second, keep, err := r.FS().Open(r, o.ino, (o.flags^unix.O_APPEND)&^unix.O_TRUNC)
	if err != nil {
		return nil, protocol.StaleInode(err)
	}
	if !keep {
		cache.DropAtNextOpen(o.ino) // this is no OPEN of the kernel
	}
	o.second = second
	return second, nil
}

// usable returns an error if the file is closed; mu is held.
func (o *file) usable() error {
	if o.closed {
		return fmt.Errorf("inode %d: %w", o.ino, protocol.ErrBadHandle)
	}
	return nil
}

func (o *file) release() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.h.Release()
	if o.second != nil {
		o.second.Release()
	}
}

type fileTable struct{ protocol.Handles[*file] }

// optional returns the file for a handle that a request may lack; nil if it does, or if the handle is
// that of a directory or has just been closed. It returns an error if the file's lock was lost with
// the session: the program may rely on that lock.
func (t *fileTable) optional(fh uint64, valid bool) (*file, error) {
	if !valid {
		return nil, nil
	}
	file, err := t.Get(fh)
	if err != nil {
		return nil, nil
	}
	return file, file.h.LockLost()
}
