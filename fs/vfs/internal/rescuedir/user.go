package rescuedir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// The two trees in the directory of a user.
const (
	completeTree   = "files"
	incompleteTree = "incomplete"
)

// userDir is the directory with the files of one owner.
type userDir struct {
	job     *Job
	uid     uint32
	root    *os.Root // of the job
	lock    *os.File // the directory itself
	entries []*entry
	names   []Name
	dirs    map[string]bool // those that were made, in root
}

// entry is a file on its way to the disk.
type entry struct {
	*File
	user    *userDir
	tree    string // which has the file; empty if it is not saved
	name    string // in the tree
	synced  bool
	missing []fs.Range

	whyFailed, whyIncomplete error
}

func (u *userDir) path(names ...string) string {
	return path.Join(strconv.FormatUint(uint64(u.uid), 10), path.Join(names...))
}

func (e *entry) path() string { return e.user.path(e.tree, e.name) }

// create makes the directory, and locks it so that nobody applies files that are still being saved.
func (u *userDir) create() (err error) {
	u.dirs[u.path()] = true
	if err := u.root.Mkdir(u.path(), 0o700); err != nil {
		return err
	}
	if u.lock, err = u.root.Open(u.path()); err != nil {
		return err
	}
	_ = unix.Flock(int(u.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) // a disk without locks still gets the files
	return nil
}

// createParents makes the directories above a path.
func (u *userDir) createParents(p string) error {
	dir := path.Dir(p)
	if u.dirs[dir] {
		return nil
	}
	if err := u.createParents(dir); err != nil {
		return err
	}
	err := u.root.Mkdir(dir, 0o700)
	if err == nil {
		u.dirs[dir] = true
	}
	return err
}

// writeAll writes the data in memory to the tree of incomplete files. Small files come first, so
// that a disk that is almost full takes as many as possible.
func (u *userDir) writeAll() {
	for _, e := range slices.SortedStableFunc(slices.Values(u.entries), func(a, b *entry) int {
		return cmp.Compare(a.Data.Bytes(), b.Data.Bytes())
	}) {
		if err := e.write(); err != nil {
			e.fail(err)
		}
	}
}

func (e *entry) write() error {
	file, err := e.create(localName(e.Path))
	if err != nil { // the disk refuses the name, or another file has it
		for name := fmt.Sprintf("(inode %d)", e.Attr.Ino); ; name += "+" {
			if file, err = e.create(name); !errors.Is(err, os.ErrExist) {
				break
			}
		}
	}
	if err != nil {
		return err
	}
	err = file.Truncate(int64(e.Attr.Size))
	for i := 0; err == nil && i < len(e.Data); i++ {
		_, err = file.WriteAt(e.Data[i].Data, int64(e.Data[i].Off))
	}
	return errors.Join(err, file.Close())
}

// localName returns a relative path without "." and "..".
func localName(p string) string { return cmp.Or(strings.TrimPrefix(path.Clean("/"+p), "/"), "(root)") }

// create makes a new file. Of the mode it keeps only the owner's right to execute.
func (e *entry) create(name string) (*os.File, error) {
	u := e.user
	p := u.path(incompleteTree, name)
	if err := u.createParents(p); err != nil {
		return nil, err
	}
	file, err := u.root.OpenFile(p, os.O_WRONLY|os.O_CREATE|os.O_EXCL, os.FileMode(0o600|e.Attr.Mode&0o100))
	if err == nil {
		e.tree, e.name = incompleteTree, name
	}
	return file, err
}

// fail removes a file that may have wrong content.
func (e *entry) fail(why error) {
	if e.tree != "" {
		why = errors.Join(why, e.user.root.Remove(e.path()))
	}
	e.tree, e.whyFailed = "", why
}

// missingBytes is an upper bound of what fetch writes.
func (e *entry) missingBytes() (bytes uint64) {
	for _, r := range e.missing {
		bytes += r.To - r.From
	}
	return min(bytes, e.Attr.Used)
}

// fetch fills the missing ranges, and syncs them.
func (e *entry) fetch(ctx context.Context) error {
	file, err := e.user.root.OpenFile(e.path(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = e.Fetch(ctx, e.missing, func(p []byte, off uint64) error {
		_, err := file.WriteAt(p, int64(off))
		return err
	})
	return errors.Join(err, e.restoreMtime(), file.Sync(), file.Close())
}

func (e *entry) restoreMtime() error {
	return e.user.root.Chtimes(e.path(), time.Time{}, time.Unix(0, int64(e.Attr.Mtime)))
}

// commit syncs the files, moves the complete ones to their tree, and writes the notes.
func (u *userDir) commit() error {
	var errs []error
	for _, e := range u.incomplete() {
		if !e.synced {
			if err := errors.Join(e.restoreMtime(), syncPath(u.root, e.path())); err != nil {
				e.fail(err)
				continue
			}
			e.synced = true
		}
	}
	for _, e := range u.incomplete() { // after all syncs, so that the disk commits its journal once
		if len(e.missing) == 0 && !e.HasGaps {
			errs = append(errs, e.markComplete())
		}
	}
	errs = append(errs, u.replace(Notes, []byte(u.notes())), u.writeIndex())
	for dir := range u.dirs {
		errs = append(errs, syncPath(u.root, dir))
	}
	return cmp.Or(errs...)
}

func (e *entry) markComplete() error {
	u := e.user
	to := u.path(completeTree, e.name)
	err := u.createParents(to)
	if err == nil {
		err = u.root.Rename(e.path(), to)
	}
	if e.whyIncomplete = err; err == nil {
		e.tree = completeTree
	}
	return err
}

func (u *userDir) incomplete() []*entry {
	return slices.DeleteFunc(slices.Clone(u.entries), func(e *entry) bool { return e.tree != incompleteTree })
}

func (u *userDir) countComplete() (count int) {
	for _, e := range u.entries {
		if e.tree == completeTree {
			count++
		}
	}
	return count
}

func (u *userDir) firstFailure() error {
	for _, e := range u.entries {
		if e.whyFailed != nil {
			return e.whyFailed
		}
	}
	return nil
}

// handOver removes empty directories, and gives the rest to the user if the process is root's. The
// top directory comes last. A file gets its group, too, which proves that group to "dfs rescue".
func (u *userDir) handOver() error {
	var paths []string
	for _, e := range u.entries {
		if e.tree != "" {
			paths = append(paths, e.path())
		}
	}
	for _, name := range []string{Notes, indexName} {
		if _, err := u.root.Lstat(u.path(name)); err == nil {
			paths = append(paths, u.path(name))
		}
	}
	for _, dir := range slices.Backward(slices.Sorted(maps.Keys(u.dirs))) { // each before its parent
		if u.root.Remove(dir) != nil {
			paths = append(paths, dir)
		}
	}
	if os.Geteuid() != 0 || u.uid == 0 {
		return nil
	}
	for _, e := range u.entries {
		if e.tree != "" {
			_ = u.root.Lchown(e.path(), -1, int(e.Attr.GID)) // without it, only a member can restore the group
		}
	}
	for _, p := range paths {
		if err := u.root.Lchown(p, int(u.uid), -1); err != nil {
			return fmt.Errorf("only root can read the files of user %d: %w", u.uid, err)
		}
	}
	return nil
}

func syncPath(root *os.Root, name string) error {
	file, err := root.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
