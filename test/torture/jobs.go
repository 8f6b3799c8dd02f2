package torture

import (
	"errors"
	"fmt"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// This file has the operations in which permissions and the content of a directory count. A full
// directory has one file. It is made in the directory offstage, and its file is never removed.

const (
	offstage  = "offstage"
	innerFile = "file"
	stickyDir = 1 // of the directories with the names
	// heldMax is how many descriptors of directories, and of files in them, a worker keeps. The kernel
	// keeps an inode, and all that it believes about it, only while something is open.
	heldMax = 8
)

// users are the ids that own inodes, besides root.
var users = [...]uint32{60001, 60002}

// asUser runs a system call with the permissions of a user; 0: of this process.
func asUser(uid uint32, call func() error) error {
	if uid == 0 {
		return call()
	}
	runtime.LockOSThread() // setfsuid(2) changes one thread
	defer runtime.UnlockOSThread()
	if err := unix.Setfsuid(int(uid)); err != nil {
		return err
	}
	err := call()
	if failed := unix.Setfsuid(0); failed != nil {
		panic(failed)
	}
	return err
}

// hold keeps a descriptor open for some operations.
func (w *worker) hold(fd int) {
	w.held = append(w.held, fd)
	if len(w.held) > heldMax {
		_ = unix.Close(w.held[0]) // it was only read
		w.held = w.held[1:]
	}
}

func (w *worker) closeHeld() {
	for _, fd := range w.held {
		_ = unix.Close(fd) // it was only read
	}
	w.held = nil
}

func offstagePath(r *Record) string { return fmt.Sprintf("%s/%d", offstage, r.Value) }

// bring makes a full directory, keeps its file open, and renames it to r.Name. Ino stays 0 if it does not get
// as far as the rename.
func (w *worker) bring(r *Record) error {
	path := offstagePath(r)
	if err := unix.Mkdirat(w.top, path, 0o777); err != nil {
		return err
	}
	dir, err := unix.Openat(w.top, path, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer unix.Close(dir) // it was only read
	file, err := unix.Openat(dir, innerFile, unix.O_RDONLY|unix.O_CREAT|unix.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	w.hold(file)
	var st unix.Stat_t
	if err := errors.Join(unix.Fsync(dir), unix.Fstat(dir, &st)); err != nil {
		return err
	}
	r.Ino, r.Call = st.Ino, now()
	return unix.Renameat(w.top, path, w.dirs[r.Name.Dir], r.Name.base())
}

// take renames a directory out of the way. With the slash, the kernel refuses any other file.
func (w *worker) take(r *Record) error {
	return unix.Renameat(w.dirs[r.Name.Dir], r.Name.base()+"/", w.top, offstagePath(r))
}

// peek opens the directory r.Name, lists it, and keeps it open.
func (w *worker) peek(r *Record) error {
	dir, err := unix.Openat(w.dirs[r.Name.Dir], r.Name.base(), unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	w.hold(dir)
	var st unix.Stat_t
	if err := unix.Fstat(dir, &st); err != nil {
		return err
	}
	r.Ino, r.IsDir = st.Ino, true
	// Only an empty directory can be removed meanwhile, so that is a true answer.
	if err := r.readEntries(dir); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	r.Full = slices.Contains(r.Names, Entry{Name: innerFile})
	return nil
}
