package rescuedir

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
)

const (
	// AppliedName is the file with which "dfs rescue apply" marks the directory of a user.
	AppliedName = "APPLIED"
	keepName    = ".keep"
)

// List returns the directories of the jobs in one of Job.Dirs. It creates nothing.
func List(dir, mount string) (jobs []string, _ error) {
	dir, err := ResolveLocal(dir, mount)
	if err != nil {
		return nil, nil // nothing is saved there, either
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() {
			jobs = append(jobs, filepath.Join(dir, e.Name()))
		}
	}
	return jobs, err
}

// Held is the directory of a job, which no other mount uses until Close.
type Held struct {
	*os.Root
	lock *os.File
}

// Hold opens and locks the directory of a job, by a path from List or Job.Dir. The error is fs.ErrBusy
// if another mount holds it. Anybody can make a directory in /var/tmp, so Hold refuses one that another
// user can have filled, or put in this place.
func Hold(path string) (*Held, error) {
	parent, err := openEntry(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	if err := checkTrusted(parent); err != nil {
		return nil, fmt.Errorf("%s: %w", parent.Name(), err)
	}
	root, err := parent.OpenRoot(filepath.Base(path))
	if err != nil {
		return nil, err
	}
	h := &Held{Root: root}
	h.lock, err = lockIn(root, ".")
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	if !isEntry(parent, filepath.Base(path), h.lock) {
		return nil, errors.Join(errSymlink, h.Close())
	}
	if err := checkOwn(h.lock); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

var errSymlink = errors.New("it is reached through a symlink")

// openEntry opens a directory, unless the last name of its path is a symlink.
func openEntry(path string) (*os.Root, error) {
	dir, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	opened, _ := dir.Stat(".") // SameFile is false after an error
	entry, _ := os.Lstat(path)
	if !os.SameFile(opened, entry) {
		return nil, errors.Join(errSymlink, dir.Close())
	}
	return dir, nil
}

func checkOwn(dir *os.File) error {
	var stat unix.Stat_t
	var disk unix.Statfs_t
	switch err := errors.Join(unix.Fstat(int(dir.Fd()), &stat), unix.Fstatfs(int(dir.Fd()), &disk)); {
	case err != nil:
		return err
	case disk.Type == unix.FUSE_SUPER_MAGIC:
		return errors.New("it is on a FUSE filesystem, which can claim any owner")
	case int(stat.Uid) != os.Geteuid():
		return errors.New("it belongs to another user")
	case stat.Mode&0o022 != 0:
		return errors.New("other users may change it: chmod go-w")
	}
	return nil
}

// lockIn locks a directory. A disk without locks counts as having granted it.
func lockIn(root *os.Root, name string) (*os.File, error) {
	dir, err := root.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err == nil && errors.Is(unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("another process uses the saved files: %w", fs.ErrBusy), dir.Close())
	}
	return dir, err
}

// Close releases the directory.
func (h *Held) Close() error { return errors.Join(durable.Unlock(h.lock), h.Root.Close()) }

// HasCopies reports whether the job has saved files of some user.
func (h *Held) HasCopies() bool {
	found, _ := iofs.Glob(h.FS(), "*/"+Notes) // the pattern is valid
	return len(found) > 0
}

// KeepCopies records that the copies have work which the job's log lacks. The mark is an empty file,
// for which even a full disk usually has room.
func (h *Held) KeepCopies() error { return h.WriteFile(keepName, nil, 0o600) }

// KeepsCopies reports whether KeepCopies was called, by any process.
func (h *Held) KeepsCopies() bool {
	_, err := h.Lstat(keepName)
	return err == nil
}

// Users are the locked directories of the users in a job.
type Users struct {
	// AreApplied says that there are some, and that "dfs rescue apply" has put the files of each back.
	AreApplied bool

	job   *Held
	locks map[string]*os.File
}

// LockUsers keeps "dfs rescue" out until Unlock. The error is fs.ErrBusy while that command runs, or
// while the files are being saved.
func (h *Held) LockUsers() (*Users, error) {
	top, err := h.Open(".")
	if err != nil {
		return nil, err
	}
	defer top.Close()
	names, err := top.Readdirnames(0)
	if err != nil {
		return nil, err
	}
	u, applied := &Users{job: h, locks: map[string]*os.File{}}, 0
	for _, name := range names {
		if _, err := strconv.ParseUint(name, 10, 32); err != nil {
			continue
		}
		lock, err := lockIn(h.Root, name)
		if err != nil {
			u.Unlock()
			return nil, err
		}
		u.locks[name] = lock
		if _, err := h.Lstat(filepath.Join(name, AppliedName)); err == nil {
			applied++
		}
	}
	u.AreApplied = applied > 0 && applied == len(u.locks)
	return u, nil
}

// Unlock releases the directories.
func (u *Users) Unlock() {
	for _, lock := range u.locks {
		_ = durable.Unlock(lock) // nothing is written
	}
}

// RemoveJob removes the whole job. The copies go first: without the log, they would look like work that
// is not delivered.
func (u *Users) RemoveJob() error {
	for name := range u.locks {
		if err := u.job.RemoveAll(name); err != nil {
			return err
		}
	}
	return os.RemoveAll(u.job.Name())
}
