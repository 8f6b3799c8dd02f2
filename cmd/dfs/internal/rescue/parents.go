package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"syscall"

	"dfs/fs/vfs"
)

// parent is the directory of a plan, or one above it.
type parent struct {
	path  string
	saved vfs.SavedPermissions
}

// describe says which permissions a user should restore.
func (dir *parent) describe() string {
	text := fmt.Sprintf("%q had the owner %d:%d and the mode %04o", dir.path, dir.saved.UID, dir.saved.GID, dir.saved.Mode)
	if len(dir.saved.ACL) > 0 {
		text += ", with an ACL"
	}
	return text
}

func (dir *parent) noteLost() string {
	return "The lost directory " + dir.describe() + "; restore that yourself."
}

// parents returns the directories from the root of the mount down to the directory of a plan.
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
// written, for example because a chmod is lost. It returns nil if there is none.
func (s *Set) findOpenParent(p *Plan) (*parent, error) {
	for _, dir := range s.parents(p) {
		switch now, err := s.permissionsAt(dir.path); {
		case errors.Is(err, os.ErrNotExist):
			return nil, nil
		case err != nil:
			return nil, err
		case dir.saved.IsKnown && now.admitsMore(&dir.saved):
			return &dir, nil
		}
	}
	return nil, nil
}

// admitsMore reports whether a directory may now let in a user whom its saved permissions kept
// out. In doubt it returns true.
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
		err := s.mount.Mkdir(dir.path, 0o700)
		isRestored := false
		if err == nil && dir.saved.IsKnown && dir.saved.KnowsACL && !p.isPrivate() {
			isRestored, err = s.restoreParent(&dir)
		}
		if err != nil {
			return fmt.Errorf("create the lost directory %q: %w; create it yourself, and run the command again", dir.path, err)
		}
		if dir.saved.IsKnown && !isRestored {
			p.Notes = append(p.Notes, dir.noteLost())
		}
	}
	return nil
}

// restoreParent gives a new directory its saved permissions, as far as the user may set them and
// they admit nobody new. The user can always write in it.
func (s *Set) restoreParent(dir *parent) (isRestored bool, err error) {
	f, err := s.openCreated(dir.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	have, err := permissionsOf(f)
	if err != nil {
		return false, err
	}
	saved, user := &dir.saved, os.Geteuid()
	switch {
	case int(have.uid) != user: // squashed, or not the user's: see Set.chown
	case user == 0:
		have.uid, have.gid = saved.UID, saved.GID
		err = f.Chown(int(have.uid), int(have.gid))
	case isInGroup(saved.GID):
		have.gid = saved.GID
		err = f.Chown(-1, int(have.gid))
	}
	want := permissions{have.uid, have.gid, saved.Mode | 0o700, string(saved.ACL)}
	if have.gid != saved.GID { // that group gets no more than others
		want.mode &^= 0o070 &^ (want.mode << 3)
	}
	if err != nil || want.admitsMore(saved) {
		return false, err
	}
	return want == permissions{saved.UID, saved.GID, saved.Mode, want.acl}, setModeAndACL(f, have, want)
}

// openCreated opens a directory that was just created. Another user may have replaced it with a
// symlink, or with a directory that has files. Those must not get its permissions.
func (s *Set) openCreated(dir string) (*os.File, error) {
	f, err := s.mount.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	opened, err1 := f.Stat()
	named, err2 := s.mount.Lstat(dir)
	_, end := f.Readdirnames(1)
	if err := cmp.Or(err1, err2); err != nil || !os.SameFile(opened, named) || end != io.EOF {
		return nil, errors.Join(cmp.Or(err, errors.New("somebody else has just changed it")), f.Close())
	}
	return f, nil
}
