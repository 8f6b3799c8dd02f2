package torture

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

func (w *worker) doNames(r *Record) error {
	return asUser(r.User, func() error { return w.callOnNames(r) })
}

func (w *worker) callOnNames(r *Record) error {
	dir, name := w.dirs[r.Name.Dir], r.Name.base()
	switch r.Kind {
	case Create:
		return w.open(r, unix.O_CREAT|unix.O_EXCL)
	case Open:
		return w.open(r, unix.O_CREAT)
	case Stat:
		return r.stat(dir, name)
	case Unlink:
		return unix.Unlinkat(dir, name, 0)
	case Mkdir:
		return unix.Mkdirat(dir, name, 0o777)
	case Rmdir:
		return unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
	case Rename, NoReplace, Exchange:
		flags := map[Kind]uint{NoReplace: unix.RENAME_NOREPLACE, Exchange: unix.RENAME_EXCHANGE}
		return unix.Renameat2(dir, name, w.dirs[r.To.Dir], r.To.base(), flags[r.Kind])
	case Link:
		return w.link(r)
	case Bring:
		return w.bring(r)
	case Take:
		return w.take(r)
	case Peek:
		return w.peek(r)
	case List:
		return r.list(dir, ".")
	case SyncDir:
		return unix.Fsync(dir)
	}
	return fmt.Errorf("no operation on names: %s", r.Kind)
}

// open opens or creates a file, and records its inode number.
func (w *worker) open(r *Record, flags int) error {
	fd, err := unix.Openat(w.dirs[r.Name.Dir], r.Name.base(), flags|unix.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	r.Ino = st.Ino
	return errors.Join(err, unix.Close(fd))
}

func (r *Record) stat(dir int, name string) error {
	var st unix.Stat_t
	if err := unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	r.Ino, r.Nlink, r.Size, r.IsDir = st.Ino, uint64(st.Nlink), st.Size, st.Mode&unix.S_IFMT == unix.S_IFDIR
	return nil
}

// link links an inode, not a name. It first finds out which inode the name means, and records that.
// Ino stays 0 if there is nothing that can be linked.
func (w *worker) link(r *Record) error {
	fd, err := unix.Openat(w.dirs[r.Name.Dir], r.Name.base(), unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil // there is no such file, which a stat also finds out
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return unix.Close(fd)
	}
	r.Ino = st.Ino
	r.Call = now() // from here on, the operation is about the inode and not the name
	err = unix.Linkat(fd, "", w.dirs[r.To.Dir], r.To.base(), unix.AT_EMPTY_PATH)
	return errors.Join(err, unix.Close(fd))
}

func (r *Record) list(dir int, name string) error {
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	return errors.Join(r.readEntries(fd), unix.Close(fd))
}

func (r *Record) readEntries(dir int) error {
	buf := make([]byte, 4096)
	for {
		n, err := unix.Getdents(dir, buf)
		if err != nil || n == 0 {
			return err
		}
		if err := r.addEntries(buf[:n]); err != nil {
			return err
		}
	}
}

// addEntries adds the entries that one getdents64(2) has returned.
func (r *Record) addEntries(buf []byte) error {
	const typeAt, nameAt = 18, 19
	for len(buf) > nameAt {
		length := int(buf[16]) | int(buf[17])<<8
		name := string(buf[nameAt : nameAt+slices.Index(buf[nameAt:length], 0)])
		if name != "." && name != ".." {
			if slices.ContainsFunc(r.Names, func(e Entry) bool { return e.Name == name }) {
				return fmt.Errorf("%q is listed twice", name)
			}
			r.Names = append(r.Names, Entry{name, buf[typeAt] == unix.DT_DIR})
		}
		buf = buf[length:]
	}
	return nil
}
