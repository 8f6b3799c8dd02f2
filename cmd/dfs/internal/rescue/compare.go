package rescue

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// State says how a saved file relates to the file at its path.
type State string

const (
	Same     State = "same"     // the cluster has the saved content
	New      State = "new"      // the file was never committed, and its name is free
	Newer    State = "newer"    // nobody has changed the cluster's file since the mount changed it
	Conflict State = "conflict" // the cluster's file was changed, replaced, moved or removed
)

// File is a saved file in a Plan.
type File struct {
	*vfs.SavedFile
	State  State
	Detail string // describes the difference, or what Apply has done
	now    entry
}

// entry is what the cluster has at a path.
type entry struct {
	info os.FileInfo  // nil: nothing
	id   vfs.Identity // of a regular file or a directory
}

func ctimeOf(info os.FileInfo) fs.Time { return fs.Time(info.Sys().(*syscall.Stat_t).Ctim.Nano()) }

func (s *Set) inspect(path string) (e entry, err error) {
	e.info, err = s.mount.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return entry{}, nil
	}
	if err != nil || !e.info.IsDir() && !e.info.Mode().IsRegular() {
		return e, err
	}
	file, err := s.mount.Open(path)
	if err != nil {
		return e, err
	}
	defer file.Close()
	if e.id, err = identityOf(file); err == nil {
		e.info, err = file.Stat() // the ctime must not be older than the version
	}
	return e, err
}

// isBaseOf reports whether the entry is as the mount that saved f has left it.
func (e entry) isBaseOf(f *vfs.SavedFile) bool {
	if e.info == nil {
		return f.Base.Ino == 0
	}
	return e.info.Mode().IsRegular() && (e.id == f.Base || e.id.Ino == f.Ino && slices.Contains(f.OwnCtimes, ctimeOf(e.info)))
}

// compare sets the state of a file.
func (s *Set) compare(f *File) (err error) {
	f.now, err = s.inspect(f.Path)
	if err != nil {
		return err
	}
	same, err := s.hasContent(f.Path, f.SavedFile)
	switch info, isBase := f.now.info, f.now.isBaseOf(f.SavedFile); {
	case same:
		f.State, f.Detail = Same, "nothing is missing"
	case info == nil && isBase:
		f.State, f.Detail = New, "not in the cluster"
	case info == nil:
		f.State, f.Detail = Conflict, "the cluster's file has another name, or was removed"
	case !info.Mode().IsRegular():
		f.State, f.Detail = Conflict, "no regular file has that name now"
	default:
		f.State = Conflict
		f.Detail = fmt.Sprintf("the cluster has %d bytes of %s", info.Size(), info.ModTime().Format(time.DateTime))
		if isBase {
			f.State = Newer
		}
	}
	return err
}

// hasContent reports whether the file at a path has all that is saved of f.
func (s *Set) hasContent(path string, f *vfs.SavedFile) (same bool, err error) {
	info, err := s.mount.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil || !info.Mode().IsRegular() || uint64(info.Size()) != f.Size {
		return false, err
	}
	now, err := s.mount.Open(path)
	if err != nil {
		return false, err
	}
	defer now.Close()
	same = true
	err = s.eachDifference(now, f, func(int64) {}, func([]byte, int64) error { same = false; return nil })
	return same, err
}

// chunkBytes is the unit in which files are compared and written.
const chunkBytes = 256 << 10

// eachDifference compares a saved copy with an open file of the same size, and calls fn for each
// chunk that differs. It skips equal chunks, so a restore keeps the holes of the file. count gets
// the size of every chunk.
func (s *Set) eachDifference(now *os.File, f *vfs.SavedFile, count func(int64), fn func(chunk []byte, off int64) error) error {
	saved, err := s.saved.Open(f.Copy)
	if err != nil {
		return err
	}
	defer saved.Close()
	want, have := make([]byte, chunkBytes), make([]byte, chunkBytes)
	for _, r := range f.Ranges {
		for off := r.From; off < r.To && err == nil; off += chunkBytes {
			n := min(chunkBytes, r.To-off)
			_, err1 := saved.ReadAt(want[:n], int64(off))
			_, err2 := now.ReadAt(have[:n], int64(off))
			if err = cmp.Or(err1, err2); err == nil && !bytes.Equal(want[:n], have[:n]) {
				err = fn(want[:n], int64(off))
			}
			count(int64(n))
		}
	}
	return err
}
