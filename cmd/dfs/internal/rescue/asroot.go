package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"dfs/fs/vfs"
)

// createdName is the file beside root's index that lists the directories which root has created. Each
// path ends with a NUL. Root creates none twice, because it may have been removed to lock a user out.
const createdName = ".created"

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
	c, err := newDirCreator(s, uid)
	if err != nil {
		return nil, err
	}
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
	slices.Sort(c.notes)
	return slices.Compact(c.notes), errors.Join(failed, c.saveCreated())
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
	s, err := Open(ProcPath(dir), mountPoint) // the path may lead elsewhere by now
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return s, err
}

// dirCreator is one run of CreateDirsFor.
type dirCreator struct {
	*Set
	uid     uint32
	created map[string]bool // by path; true: in this run, false: in an earlier one
	notes   []string
}

func newDirCreator(s *Set, uid uint32) (*dirCreator, error) {
	list, err := s.saved.ReadFile(createdName)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	c := &dirCreator{Set: s, uid: uid, created: map[string]bool{}}
	for dir := range strings.SplitSeq(string(list), "\x00") {
		c.created[dir] = false
	}
	return c, nil
}

func (c *dirCreator) saveCreated() error {
	var list []byte
	for dir, inThisRun := range c.created {
		if inThisRun {
			list = append(list, dir+"\x00"...)
		}
	}
	f, err := c.saved.OpenFile(createdName, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(list)
	return errors.Join(err, f.Sync(), f.Close())
}

// isLost is false for a directory that was committed, and has been moved or removed since.
func (c *dirCreator) isLost(dir *parent) bool {
	_, wasCreated := c.created[dir.path]
	return dir.saved.IsKnown && dir.saved.IsNew && !wasCreated
}

// descend creates the missing ones of dirs. The first is open as at. Users may have changed the path,
// so it stops at a symlink, and at a directory that was replaced or admits more users than the
// mount has seen.
func (c *dirCreator) descend(at *os.Root, dirs []parent) error {
	here, saved := &Set{mount: at}, &dirs[0].saved
	found, err1 := here.inspect(".")
	now, err2 := here.permissionsAt(".")
	if err := cmp.Or(err1, err2); err != nil || !saved.IsNew && found.id.Ino != saved.Ino {
		return err
	}
	if saved.UID == c.uid && now.uid != c.uid { // mv and tar give a directory away after its files
		c.notes = append(c.notes, "The directory "+dirs[0].describe()+
			". Unless its owner was changed on purpose, restore that, and run the command again.")
	}
	if len(dirs) == 1 || saved.IsKnown && now.admitsMore(saved) {
		return nil
	}
	name := path.Base(dirs[1].path)
	if _, err := at.Lstat(name); errors.Is(err, os.ErrNotExist) {
		if !c.isLost(&dirs[1]) || !c.createsIn(&dirs[0], now) {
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
