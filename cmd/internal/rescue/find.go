package rescue

import (
	"cmp"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs/vfs"
)

// The functions in this file are for mounts. They access only the local disk, and read nothing that
// another user can write.

// ErrManual means that mounts leave a rescue to "dfs rescue". Users may have copied the files of an
// old rescue back long ago, and changed or removed them since.
var ErrManual = errors.New("an older version has saved them, or the mount could not finish their index")

// Rescue is the open directory of one rescue that a mount may deliver.
type Rescue struct {
	*os.File
	Path  string
	Users []uint32 // who have a directory in it, in ascending order
}

// Find opens the rescues in a --rescue-dir that are from the filesystem with the given root. It calls
// skip for each directory that it cannot judge or trust.
func Find(rescueDir string, root vfs.Identity, skip func(dir string, why error)) (found []*Rescue) {
	top, err := openTrusted(rescueDir, true)
	var entries []os.DirEntry
	if err == nil {
		defer top.Close()
		entries, err = top.ReadDir(0)
	}
	if ignoreMissing(err) != nil {
		skip(rescueDir, err)
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		r, err := openRescue(filepath.Join(ProcPath(top), e.Name()), root)
		if path := filepath.Join(rescueDir, e.Name()); r != nil {
			r.Path = path
			found = append(found, r)
		} else if ignoreMissing(err) != nil {
			skip(path, err)
		}
	}
	return found
}

// openRescue returns nil for the rescue of another filesystem, and for a directory without saved
// files.
func openRescue(path string, root vfs.Identity) (r *Rescue, err error) {
	dir, err := openTrusted(path, false)
	if err != nil {
		return nil, err
	}
	defer func() {
		if r == nil {
			_ = dir.Close() // nothing is written
		}
	}()
	index, unread := vfs.ReadSavedFiles(ProcPath(dir)) // first, because a mount writes it last
	entries, err := dir.ReadDir(0)
	if err != nil {
		return nil, err
	}
	var users []uint32
	for _, e := range entries {
		if uid, err := strconv.ParseUint(e.Name(), 10, 32); err == nil && e.IsDir() {
			users = append(users, uint32(uid))
		}
	}
	slices.Sort(users)
	switch {
	case unread == nil && (index.Root.Cluster != root.Cluster || index.Root.Ino != root.Ino):
		return nil, nil
	case unread == nil && index.IsForMounts:
		return &Rescue{File: dir, Users: users}, nil
	case slices.ContainsFunc(users, (&Rescue{File: dir}).isLeftToUser):
		return nil, ErrManual
	}
	return nil, nil
}

// isLeftToUser reports whether the files of a user are neither being saved nor applied.
func (r *Rescue) isLeftToUser(uid uint32) bool {
	if _, err := os.Lstat(filepath.Join(r.userPath(uid), notesName)); err != nil {
		return false // the mount may not have locked the directory yet
	}
	dir, err := r.Lock(uid)
	if err != nil {
		return false
	}
	defer dir.Close()
	return !dir.IsApplied()
}

// openTrusted opens a directory in which no other user can have put or replaced our files. Anybody
// can make one in /var/tmp, which is a default. The top directory may also be root's, or sticky.
func openTrusted(path string, isTop bool) (*os.File, error) {
	flags := os.O_RDONLY | syscall.O_DIRECTORY
	if !isTop {
		flags |= syscall.O_NOFOLLOW
	}
	dir, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	var disk unix.Statfs_t
	switch err = cmp.Or(unix.Fstat(int(dir.Fd()), &st), unix.Fstatfs(int(dir.Fd()), &disk)); {
	case err != nil:
	case disk.Type == unix.FUSE_SUPER_MAGIC:
		err = errors.New("it is on a FUSE filesystem, which can claim any owner")
	case int(st.Uid) != os.Geteuid() && !(isTop && st.Uid == 0):
		err = errors.New("it belongs to another user")
	case st.Mode&0o022 != 0 && !(isTop && (st.Mode&unix.S_ISVTX != 0 || os.Geteuid() != 0)):
		err = errors.New("other users may change it: chmod go-w")
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

func (r *Rescue) userPath(uid uint32) string { return fmt.Sprint(ProcPath(r.File), "/", uid) }

// Lock is the function Lock for the directory of one of Users.
func (r *Rescue) Lock(uid uint32) (UserDir, error) { return lock(r.userPath(uid), syscall.O_NOFOLLOW) }

// HandOver gives a locked directory to its user, if the mount that saved it died before it could.
// The files must not be applied as root. No user can have changed a directory that is still root's.
func (r *Rescue) HandOver(uid uint32, dir UserDir) error {
	if owner, err := dir.Owner(); err != nil || owner != 0 || uid == 0 {
		return err
	}
	root, err := os.OpenRoot(ProcPath(dir.File))
	if err != nil {
		return err
	}
	defer root.Close()
	var names []string
	err = iofs.WalkDir(anyNames{root}, ".", func(name string, _ iofs.DirEntry, err error) error {
		names = append(names, name)
		return err
	})
	for _, name := range slices.Backward(names) { // the top directory comes last
		if err == nil {
			err = root.Lchown(name, int(uid), -1)
		}
	}
	return err
}

// anyNames is os.Root.FS for names that need not be UTF-8.
type anyNames struct{ root *os.Root }

func (a anyNames) Open(name string) (iofs.File, error) { return a.root.Open(name) }

// RemoveEmptied removes a locked directory if Set.Deliver has emptied it, or had almost done so. It
// reports whether the directory is gone.
func (r *Rescue) RemoveEmptied(uid uint32, dir UserDir) bool {
	if dir.isEmptied() && ignoreMissing(unix.Unlinkat(int(dir.Fd()), notesName, 0)) == nil {
		_ = unix.Unlinkat(int(dir.Fd()), progressName, 0) // then the directory stays
	}
	return ignoreMissing(unix.Rmdir(r.userPath(uid))) == nil
}

// RemoveIfEmpty removes the rescue if no user has a directory in it any more.
func (r *Rescue) RemoveIfEmpty() error {
	entries, err := os.ReadDir(ProcPath(r.File))
	if err != nil || slices.ContainsFunc(entries, os.DirEntry.IsDir) {
		return ignoreMissing(err)
	}
	for _, name := range []string{createdName, indexName} {
		if err := ignoreMissing(unix.Unlinkat(int(r.Fd()), name, 0)); err != nil {
			return err
		}
	}
	return ignoreMissing(unix.Rmdir(r.Path))
}
