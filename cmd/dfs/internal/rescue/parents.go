package rescue

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"dfs/fs/vfs"
)

// parent is the directory of a plan, or one above it.
type parent struct {
	path  string
	saved vfs.SavedPermissions
}

// parents begins with the root of the mount.
func (s *Set) parents(p *Plan) []parent {
	list := []parent{{path: p.Dir}}
	for dir := p.Dir; dir != "."; {
		dir = path.Dir(dir)
		list = append(list, parent{path: dir})
	}
	if saved := s.Dirs[p.Dir].Permissions; len(saved) == len(list) { // else the mount did not know the whole path
		for i := range list {
			list[i].saved = saved[i]
		}
	}
	slices.Reverse(list)
	return list
}

// findOpenParent returns a parent that may admit users whom it kept out when the files were
// written, for example because a chmod is lost. It returns "" if there is none.
func (s *Set) findOpenParent(p *Plan) (string, error) {
	for _, dir := range s.parents(p) {
		switch now, err := s.permissionsAt(dir.path); {
		case errors.Is(err, os.ErrNotExist):
			return "", nil
		case err != nil:
			return "", err
		case dir.saved.IsKnown && now.admitsMore(&dir.saved):
			return dir.path, nil
		}
	}
	return "", nil
}

// admitsMore returns true unless it is certain that no new user can enter a directory.
func (now permissions) admitsMore(saved *vfs.SavedPermissions) bool {
	const enter = 0o011 // for the group and for others
	switch {
	case saved.Mode&enter == enter && saved.KnowsACL && len(saved.ACL) == 0:
		return false
	case now.uid != saved.UID && now.uid != 0 && int(now.uid) != os.Geteuid():
		return true
	case now.mode&enter == 0:
		return false
	}
	return now.mode&enter&^saved.Mode != 0 || now.gid != saved.GID || saved.KnowsACL && now.acl != string(saved.ACL)
}

// createParents creates the directories that were lost with the files.
func (s *Set) createParents(p *Plan) error {
	for _, dir := range s.parents(p)[1:] {
		if _, err := s.mount.Stat(dir.path); err == nil {
			continue
		}
		if err := s.createParent(p, &dir); err != nil {
			return fmt.Errorf("create the lost directory %q: %w; create it yourself, and run the command again", dir.path, err)
		}
	}
	return nil
}

// createParent gives a new directory its saved permissions, as far as the user may set them and
// they admit nobody new. The user can always write in it.
func (s *Set) createParent(p *Plan, dir *parent) error {
	if err := s.mount.Mkdir(dir.path, 0o700); err != nil {
		return err
	}
	saved := &dir.saved
	if !saved.IsKnown || !saved.KnowsACL || p.isPrivate() {
		return nil
	}
	f, err := s.mount.Open(dir.path)
	if err != nil {
		return err
	}
	defer f.Close()
	have, err := permissionsOf(f)
	if err != nil {
		return err
	}
	want := permissions{have.uid, have.gid, saved.Mode | 0o700, string(saved.ACL)}
	mayChown := os.Geteuid() == 0 || have.uid == saved.UID && (have.gid == saved.GID || isInGroup(saved.GID))
	if mayChown && f.Chown(int(saved.UID), int(saved.GID)) == nil { // root may be squashed
		return setModeAndACL(f, have, want)
	}
	p.Notes = append(p.Notes, fmt.Sprintf("The lost directory %q had the owner %d:%d and the mode %04o; restore them as root.",
		dir.path, saved.UID, saved.GID, saved.Mode))
	if have.gid != saved.GID { // that group gets no more than others
		want.mode &^= 0o070 &^ (want.mode << 3)
	}
	if want.admitsMore(saved) {
		return nil
	}
	return setModeAndACL(f, have, want)
}
