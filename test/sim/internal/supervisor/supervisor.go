// Package supervisor keeps the ledger of a simulated mount from one process to the next.
//
// A real crash stops all goroutines at one instant. Those of a simulated process go on for a while.
// So the next process gets a copy of the ledger, and neither sees what the other writes.
package supervisor

import (
	"bytes"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/test/must"
)

// Ledger is the supervisor's descriptor of a ledger. Close must follow.
type Ledger struct{ file *os.File }

// Hold returns the ledger of a mount from vfs.NewInheritable.
func Hold(f *vfs.FS) *Ledger {
	return &Ledger{os.NewFile(uintptr(must.Get(unix.Dup(f.Ledger().Descriptor()))), "ledger")}
}

// Copy returns a ledger with the present content of l.
func (l *Ledger) Copy() *Ledger {
	next := os.NewFile(uintptr(must.Get(unix.MemfdCreate("ledger", unix.MFD_CLOEXEC))), "ledger")
	size := must.Get(l.file.Stat()).Size()
	must.Do(next.Truncate(size))
	chunk, zeros := make([]byte, 16<<10), make([]byte, 16<<10)
	for off := int64(0); off < size; off += int64(len(chunk)) {
		n, err := l.file.ReadAt(chunk, off)
		if err != io.EOF {
			must.Do(err)
		}
		if !bytes.Equal(chunk[:n], zeros[:n]) {
			must.Get(next.WriteAt(chunk[:n], off))
		}
	}
	return &Ledger{next}
}

// Predecessor reads the ledger for the next process.
func (l *Ledger) Predecessor() *vfs.Predecessor {
	return must.Get(vfstest.Predecessor(must.Get(unix.Dup(int(l.file.Fd())))))
}

// Close frees the memory of the ledger, which a mount never unmaps. Its processes must be closed.
// It does nothing for nil.
func (l *Ledger) Close() {
	if l != nil {
		must.Do(unix.Fallocate(int(l.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 1<<40))
		must.Do(l.file.Close())
	}
}

// SetNames tells a process by which names programs have reached inodes, as the FUSE server does.
// nameOf returns zero values for an unknown inode.
func SetNames(f *vfs.FS, nameOf func(fs.Ino) (name fs.Name, isDir bool)) {
	setNamer(f.Ledger().SetNamer, nameOf)
}

// setNamer is generic because the types of the ledger are internal to package fs.
func setNamer[Name interface{ Set(fs.Ino, string, bool) }, Namer ~func(fs.Ino, Name)](set func(Namer),
	nameOf func(fs.Ino) (fs.Name, bool)) {
	set(func(ino fs.Ino, to Name) {
		name, isDir := nameOf(ino)
		to.Set(name.Dir, name.Name, isDir)
	})
}
