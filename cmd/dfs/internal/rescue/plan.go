package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Plan says what Apply does with the saved files of one directory. They may belong together, like a
// database and its journal. So either all get their names, or none does.
type Plan struct {
	Dir   string // from the root of the mount
	Files []File
	// Obstacle says why the saved files get new names. If it is empty, they replace the originals.
	Obstacle string
	// Forced replaces the originals in spite of an obstacle. The caller may set it.
	Forced bool
	// Notes say what is left to the user.
	Notes []string

	openParent *parent // see findOpenParent
}

// isPrivate reports whether only their owner may access the restored files. That is needed when a
// parent directory no longer keeps other users out.
func (p *Plan) isPrivate() bool { return p.openParent != nil && !p.Forced }

// InPlace reports whether the files get their own names.
func (p *Plan) InPlace() bool { return p.Obstacle == "" || p.Forced }

// Bytes returns how much data Apply writes at most for an examined plan.
func (p *Plan) Bytes() (bytes int64) {
	for _, f := range p.Files {
		if f.State == Same {
			continue
		}
		for _, r := range f.Ranges {
			bytes += int64(r.To - r.From)
		}
	}
	return bytes
}

// Plans returns an empty plan for each directory, parents first. Examine completes them.
func (s *Set) Plans() (plans []*Plan) {
	byDir := map[string][]File{}
	for i := range s.Files {
		dir := path.Dir("/" + s.Files[i].Path)
		byDir[dir] = append(byDir[dir], File{SavedFile: &s.Files[i]})
	}
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		plans = append(plans, &Plan{Dir: path.Clean("." + dir), Files: byDir[dir]})
	}
	return plans
}

// Examine compares the files of a plan and their directory with the cluster.
func (s *Set) Examine(p *Plan) (err error) {
	for i := range p.Files {
		if err := s.compare(&p.Files[i]); err != nil {
			return fmt.Errorf("%q: %w", p.Files[i].Path, err)
		}
	}
	if !slices.ContainsFunc(p.Files, func(f File) bool { return f.State != Same }) {
		return nil
	}
	p.openParent, err = s.findOpenParent(p)
	if p.openParent != nil {
		p.Notes = append(p.Notes, p.openParent.describe()+". Restore that, or --in-place exposes the files.")
	}
	if err == nil {
		p.Obstacle, err = s.findObstacle(p)
	}
	return err
}

func (s *Set) findObstacle(p *Plan) (string, error) {
	base := s.Dirs[p.Dir]
	switch {
	case p.openParent != nil:
		return fmt.Sprintf("%q may admit more users than when they were written", p.openParent.path), nil
	case base.Ino == 0:
		return "the mount has not recorded the state of the directory", nil
	case base.IsPartial:
		return "only a part of the work in the directory is saved here", nil
	}
	for _, f := range p.Files {
		switch now, err := s.inspect(f.Path); {
		case err != nil:
			return "", err
		case now.isBaseOf(f.SavedFile):
		case now.info != nil && now.id.Ino != f.Ino:
			return fmt.Sprintf("another file has the name %q: a rename is lost, or somebody has created it", f.Path), nil
		default:
			return fmt.Sprintf("%q has changed since", f.Path), nil
		}
	}
	return s.findChange(p, &base)
}

// findChange describes a change of the directory, or of a file in it that is not saved. Each
// subdirectory is judged by itself.
func (s *Set) findChange(p *Plan, base *vfs.SavedDirectory) (string, error) {
	now, err := s.inspect(p.Dir)
	switch {
	case err != nil, now.info == nil && base.IsNew:
		return "", err
	case now.info == nil || !now.info.IsDir():
		return "the directory was moved or removed", nil
	case !base.IsNew && !base.Matches(now.id.Ino, now.id.Version, ctimeOf(now.info)):
		return "the directory has changed since", nil
	}
	return s.findChangedFile(p, base)
}

// findChangedFile also reports a saved file with names both here and elsewhere. The mount does not
// know to which directory's work that file belongs.
func (s *Set) findChangedFile(p *Plan, base *vfs.SavedDirectory) (string, error) {
	dir, err := s.mount.OpenFile(p.Dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	unseen := map[uint64]uint64{} // how many names of a saved file were not listed yet
	for err == nil {
		var list []os.FileInfo
		list, err = dir.Readdir(1024)
		for _, info := range list {
			switch st := info.Sys().(*syscall.Stat_t); {
			case s.inos[fs.Ino(st.Ino)]:
				unseen[st.Ino] = cmp.Or(unseen[st.Ino], uint64(st.Nlink)) - 1
			case !info.IsDir() && (base.IsNew || ctimeOf(info) > base.Since):
				return fmt.Sprintf("%q has changed since", path.Join(p.Dir, info.Name())), nil
			}
		}
	}
	if !errors.Is(err, io.EOF) {
		return "", err
	}
	for _, names := range unseen {
		if names > 0 {
			return "a saved file has hard links in several directories", nil
		}
	}
	return "", nil
}
