package rescue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"dfs/fs"
)

// Report tells of a delivered file, or has a Note.
type Report struct {
	Path, To string // from the root of the mount; To is empty if the file is superseded
	Obstacle string // why To is not Path, if this run knows it
	Note     string // what is left to the user
}

// Deliver applies all files unattended, reports each, and removes its copy. If nothing is left to the
// user, it empties the directory. It can be repeated after an error, or after the process was killed.
// It leaves out the superseded inodes; see vfs.FS.SupersededIn.
//
// It is more careful than "dfs rescue apply" in three ways. It follows no symlink to a directory, it
// replaces no locked file, and it also syncs the files that the cluster seems to have already.
func (s *Set) Deliver(ctx context.Context, superseded []fs.Ino, faults fs.Faults, report func(Report)) (failed error) {
	s.isUnattended, s.faults, s.superseded = true, faults, map[fs.Ino]bool{}
	for _, ino := range superseded {
		s.superseded[ino] = true
	}
	for _, p := range s.Plans() {
		err := s.Examine(p)
		if err == nil {
			err = s.Apply(ctx, p, func(int64) {})
		}
		for _, note := range p.Notes {
			report(Report{Note: note})
		}
		for _, l := range p.Symlinks {
			if l.To != "" {
				report(Report{Path: l.Path, To: l.To, Obstacle: "another file has its name"})
			}
		}
		if err = errors.Join(err, s.removeDelivered(p, report)); err != nil {
			failed = errors.Join(failed, fmt.Errorf("directory %q: %w", p.Dir, err))
		}
	}
	left := s.Others
	for _, ino := range s.Renamed {
		if s.superseded[ino] {
			left--
		}
	}
	if left > 0 {
		failed = errors.Join(failed, fmt.Errorf("%s lists %d lost names or files, which you must mend yourself", notesName, left))
	}
	if failed != nil {
		return failed
	}
	for i := range s.Files {
		if f := &s.Files[i]; s.superseded[f.Ino] && s.hasCopy(f) {
			report(Report{Path: f.Path})
		}
	}
	return s.removeAll()
}

func (s *Set) removeDelivered(p *Plan, report func(Report)) error {
	for _, f := range p.Files {
		progress := s.progress[f.number]
		if !progress.isDone || !s.hasCopy(f.SavedFile) {
			continue
		}
		if err := s.faults.At("rescue.recorded"); err != nil {
			return err
		}
		report(Report{Path: f.Path, To: s.destination(f.SavedFile, progress.inPlace), Obstacle: p.Obstacle})
		if s.hasGap { // the next run would miss the copy
			continue
		}
		if err := s.remove(f.Copy); err != nil {
			return err
		}
	}
	return nil
}

// removeAll removes only what the index lists. Its order lets UserDir.isEmptied recognize an
// interruption.
func (s *Set) removeAll() error {
	for i := range s.Files {
		if err := s.remove(s.Files[i].Copy); err != nil {
			return err
		}
		dir := path.Dir(s.Files[i].Copy)
		for dir != "." && s.remove(dir) == nil { // it fails while the directory has other files
			dir = path.Dir(dir)
		}
	}
	if err := s.remove(indexName); err != nil {
		return err
	}
	return cmp.Or(s.remove(notesName), s.remove(progressName))
}

// isEmptied reports whether removeAll has removed the index, and so all copies.
func (d UserDir) isEmptied() bool { return !d.has(indexName) && d.has(progressName) }
