package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"

	"dfs/fs/vfs"
)

// CreateDirsFor creates, as root, the lost directories that a user's files need and that the user
// cannot create, such as an imported home directory. rescueDir is the directory above the user's. If
// only is not empty, it selects one Plan.Dir. The notes say what is left to do.
//
// It reads only root's index of the rescue. Without one it does nothing.
func CreateDirsFor(uid uint32, rescueDir, mountPoint, only string) (notes []string, failed error) {
	s, err := openAsRoot(rescueDir, mountPoint)
	if s == nil {
		return nil, err
	}
	defer s.Close() // the sync of the files commits their directories
	s.Files = slices.DeleteFunc(s.Files, func(f vfs.SavedFile) bool { return f.UID != uid })
	c := &dirCreator{Set: s, uid: uid, created: map[string]bool{}}
	for _, p := range s.Plans() {
		if only != "" && p.Dir != path.Join(".", only) {
			continue
		}
		dirs := s.parents(p)
		if last := dirs[len(dirs)-1].saved; last.UID != uid && last.Mode&0o022 == 0 {
			continue // with these permissions, the user could not put the files there
		}
		if err := c.descend(s.mount, dirs); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("create the lost directory %q as root: %w", p.Dir, err))
		}
	}
	return c.notes, failed
}

// openAsRoot returns nil if a rescue has no index, or if a user could have replaced that.
func openAsRoot(rescueDir, mountPoint string) (*Set, error) {
	dir, err := os.OpenFile(rescueDir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if now, err := permissionsOf(dir); err != nil || now.uid != 0 || now.mode&0o022 != 0 {
		return nil, err
	}
	s, err := Open(fmt.Sprint("/proc/self/fd/", dir.Fd()), mountPoint) // the path may lead elsewhere by now
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return s, err
}

// dirCreator is one run of CreateDirsFor.
type dirCreator struct {
	*Set
	uid     uint32
	created map[string]bool // by path
	notes   []string
}

// descend creates the missing ones of dirs. The first is open as at. Users may have changed the path,
// so it stops at a symlink, and at a directory that admits more users than the mount has seen.
func (c *dirCreator) descend(at *os.Root, dirs []parent) error {
	if len(dirs) < 2 {
		return nil
	}
	here, name := &Set{mount: at}, path.Base(dirs[1].path)
	now, err := here.permissionsAt(".")
	if err != nil || dirs[0].saved.IsKnown && now.admitsMore(&dirs[0].saved) {
		return err
	}
	if _, err := at.Lstat(name); errors.Is(err, os.ErrNotExist) {
		if !dirs[1].saved.IsKnown || !c.createsIn(&dirs[0], now) {
			return nil
		}
		if err := c.create(here, &dirs[1]); err != nil {
			return err
		}
	}
	next, err := openSubdir(at, name)
	if next == nil {
		return err
	}
	defer next.Close()
	return c.descend(next, dirs[1:])
}

// createsIn reports whether root creates the lost subdirectories of dir. It leaves that to a user who can
// do it, because the saved files in dir get their names only while dir is unchanged.
func (c *dirCreator) createsIn(dir *parent, now permissions) bool {
	saved := &dir.saved
	if !saved.IsKnown || now.uid != saved.UID || now.gid != saved.GID || now.mode|0o700 != saved.Mode|0o700 ||
		saved.KnowsACL && now.acl != string(saved.ACL) {
		return false // it may be another directory
	}
	_, hasFiles := c.Dirs[dir.path]
	userMayWrite := now.uid == c.uid || now.mode&0o002 != 0 || now.mode&0o020 != 0 && hasFiles
	return c.created[dir.path] || !userMayWrite
}

func (c *dirCreator) create(in *Set, dir *parent) error {
	local := parent{path.Base(dir.path), dir.saved}
	if !dir.saved.KnowsACL {
		local.saved.Mode = 0o700
	}
	if err := in.mount.Mkdir(local.path, 0o700); err != nil {
		return err
	}
	c.created[dir.path] = true
	isRestored, err := in.restoreParent(&local)
	if !isRestored || !dir.saved.KnowsACL {
		c.notes = append(c.notes, dir.noteLost())
	}
	return err
}

// openSubdir returns nil if the name is a symlink, or no directory.
func openSubdir(at *os.Root, name string) (*os.Root, error) {
	named, err := at.Lstat(name)
	if err != nil || !named.IsDir() {
		return nil, err
	}
	sub, err := at.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	if opened, err := sub.Stat("."); err != nil || !os.SameFile(opened, named) {
		return nil, errors.Join(cmp.Or(err, errJustChanged), sub.Close())
	}
	return sub, nil
}
