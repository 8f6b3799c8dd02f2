package restore

import (
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/raftmeta/state"
)

// selection is the part of a backup that is restored: the entries of the directory top, and all below them.
type selection struct {
	state.View
	top  fs.Ino               // 0 unless everything is restored
	only map[fs.Ino]fs.Dirent // the one entry to restore of each directory above a part
}

func selectFiles(from state.View, t *Target, backup string) (*selection, error) {
	if t.isWhole() {
		return &selection{View: from, top: fs.RootIno}, nil
	}
	return selectPart(from, backup, t.from, t.missing)
}

// selectPart selects one path. missing is that of Target.
func selectPart(from state.View, backup, path string, missing []string) (*selection, error) {
	a, err := from.Getattr(fs.RootIno)
	if err != nil {
		return nil, err
	}
	s, names := &selection{View: from, only: map[fs.Ino]fs.Dirent{0: {Name: missing[0], Attr: a}}}, splitPath(path)
	for i, name := range names {
		dir := a.Ino
		switch a, err = from.Lookup(dir, name); {
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir):
			return nil, fmt.Errorf("backup %s does not have %s; \"dfs backup ls\" lists the others, for --backup: %w",
				backup, path, fs.ErrNotExist)
		case err != nil:
			return nil, fmt.Errorf("find %s in backup %s: %w", path, backup, err)
		case i <= len(names)-len(missing):
			dir, name = 0, missing[0]
		}
		s.only[dir] = fs.Dirent{Name: name, Attr: a}
	}
	return s, nil
}

// eachEntry calls fn for the entries of a directory, always in the same order.
func (s *selection) eachEntry(dir fs.Ino, fn func(*fs.Dirent) error) error {
	if e, ok := s.only[dir]; ok {
		return fn(&e)
	}
	const page = 256
	for after := fs.Cookie(0); ; {
		l, err := s.Readdir(dir, after, page)
		for i := 0; i < len(l.Entries) && err == nil; i++ {
			e := &l.Entries[i]
			after = e.Cookie
			var isWork bool
			if isWork, err = s.isWorkDir(e); err == nil && !isWork {
				err = fn(e)
			}
		}
		if err != nil || len(l.Entries) < page {
			return err
		}
	}
}

// isWorkDir reports whether an entry belongs to a restore or a mirror that ran while the backup was made.
func (s *selection) isWorkDir(e *fs.Dirent) (bool, error) {
	if !strings.HasPrefix(e.Name, bulk.WorkPrefix) {
		return false, nil
	}
	_, err := s.Getxattr(e.Attr.Ino, bulk.CheckpointXattr)
	if errors.Is(err, fs.ErrNoXattr) {
		return false, nil
	}
	return err == nil, err
}

func (s *selection) isInWorkDir(path string) (bool, error) {
	dir := fs.RootIno
	for _, name := range splitPath(path) {
		a, err := s.Lookup(dir, name)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) || errors.Is(err, fs.ErrInvalid) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		if isWork, err := s.isWorkDir(&fs.Dirent{Name: name, Attr: a}); isWork || err != nil {
			return isWork, err
		}
		dir = a.Ino
	}
	return false, nil
}

// nameOf returns the name that an entry gets. A file that lacks data does not get its real one.
func (s *selection) nameOf(e *fs.Dirent, backup string, isLost func(fs.BlobID) bool) (string, error) {
	err := s.eachExtent(&e.Attr, func(x *fs.Extent) error {
		if isLost(x.Blob) {
			return ErrLost
		}
		return nil
	})
	if !errors.Is(err, ErrLost) {
		return e.Name, err
	}
	// The checksum keeps names apart: two long names may be equal once they are shortened, and the
	// backup may contain a file that an earlier restore has marked as damaged.
	suffix := fmt.Sprintf(".%08x.dfs-damaged", crc32.ChecksumIEEE([]byte(backup+e.Name)))
	return e.Name[:min(len(e.Name), fs.NameMax-len(suffix))] + suffix, nil
}

func lacksData(n *node, newName string) error {
	return fmt.Errorf("%q: %w; the rest of the file is in %q", n.path(), ErrLost, newName)
}

// eachExtent calls fn for the extents of a file of any type.
func (s *selection) eachExtent(a *fs.Attr, fn func(*fs.Extent) error) error {
	for off := uint64(0); a.Type == fs.TypeRegular && off < a.Size; {
		l, err := s.Layout(a.Ino, off, a.Size-off)
		for i := 0; err == nil && i < len(l.Extents); i++ {
			err = fn(&l.Extents[i])
		}
		if err != nil || l.More == 0 {
			return err
		}
		off = l.More
	}
	return nil
}

// eachAttribute passes fn the operations that give a copy what its creation does not, apart from flags.
// They must come after its data or entries, which would change its times, or inherit its ACL and group.
func (s *selection) eachAttribute(a *fs.Attr, fn func(set func(fs.Ino) fs.Op) error) error {
	names, err := s.Listxattr(a.Ino)
	if err != nil {
		return err
	}
	for _, name := range names {
		value, err := s.Getxattr(a.Ino, name)
		isPrivate := treecopy.IsPrivateXattr(name) && !treecopy.IsOverlayXattr(name)
		if err == nil && !isPrivate && !strings.HasPrefix(name, fs.XattrRestorePrefix) {
			err = fn(func(to fs.Ino) fs.Op { return &fs.Setxattr{Ino: to, Name: name, Value: value, Time: now()} })
		}
		if err != nil {
			return err
		}
	}
	return fn(func(to fs.Ino) fs.Op {
		set := &fs.Setattr{Ino: to, Set: fs.SetAtime | fs.SetMtime, Atime: a.Atime, Mtime: a.Mtime, Time: now()}
		if a.IsDir() {
			set.Set, set.Mode = set.Set|fs.SetMode, a.Mode
		}
		return set
	})
}

// flags returns the flags of chattr(1).
func (s *selection) flags(ino fs.Ino) (fs.InodeFlags, error) {
	value, err := s.Getxattr(ino, fs.XattrInodeFlags)
	if errors.Is(err, fs.ErrNoXattr) {
		return 0, nil
	}
	flags, _ := fs.DecodeInodeFlags(value) // the state machine has checked them
	return flags, err
}
