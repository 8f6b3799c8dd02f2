package rescue

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"dfs/fs"
	"dfs/fs/vfs"
)

// progressName is the log of Apply in the directory of a user. Each line has the number of a file in
// the index, and its progress. The last whole line about a file counts.
const (
	progressName   = ".progress"
	progressFormat = "%d %d %t %t;"
)

// progress says how far Apply has got with a saved file. Without it, a second run would take the
// work of the first for the changes of others, and would bring back files that users have removed.
type progress struct {
	draft   fs.Ino // recorded before the draft gets a name; 0: none
	inPlace bool   // the file gets its own name
	isDone  bool   // the file is durable in the cluster
}

func readProgress(dir string, files int) ([]progress, error) {
	text, err := os.ReadFile(filepath.Join(dir, progressName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	list := make([]progress, files)
	for line := range strings.SplitSeq(string(text), "\n") {
		var number uint
		var p progress
		_, err := fmt.Sscanf(line, progressFormat, &number, &p.draft, &p.inPlace, &p.isDone)
		if err == nil && number < uint(files) {
			list[number] = p
		}
	}
	return list, nil
}

func (s *Set) recordDrafts(drafts []*draft) {
	changes := map[int]progress{}
	for _, d := range drafts {
		changes[d.number] = progress{draft: d.ino, inPlace: d.to == d.Path}
	}
	s.record(changes)
}

func (s *Set) recordDone(files []*File) {
	changes := map[int]progress{}
	for _, f := range files {
		changes[f.number] = progress{inPlace: f.at == f.Path, isDone: true}
	}
	s.record(changes)
}

// record makes progress durable. The saved files may have filled the disk, so an error must not
// keep them there. Without the record, a later run still recognizes files by their content.
func (s *Set) record(changes map[int]progress) {
	if len(changes) == 0 {
		return
	}
	var lines []byte
	for number, p := range changes {
		s.progress[number] = p
		lines = fmt.Appendf(lines, "\n"+progressFormat, number, uint64(p.draft), p.inPlace, p.isDone)
	}
	f, err := s.saved.OpenFile(progressName, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		_, err = f.Write(lines)
		err = cmp.Or(err, f.Sync(), f.Close(), syncFile(s.saved, "."))
	}
	s.hasGap = s.hasGap || err != nil
}

func (s *Set) hasCopy(f *vfs.SavedFile) bool {
	_, err := s.saved.Lstat(f.Copy)
	return !errors.Is(err, os.ErrNotExist)
}

// MarkApplied records that all files are back; see UserDir.IsApplied. A user who removes the mark
// wants them applied again. So it drops the progress, unless that explains why a copy is missing.
func (s *Set) MarkApplied() error {
	if err := s.saved.WriteFile(appliedName, nil, 0o600); err != nil {
		return err
	}
	for i := range s.Files {
		if !s.hasCopy(&s.Files[i]) {
			return nil
		}
	}
	return s.remove(progressName)
}

// remove removes a name in the directory of the user, if it exists.
func (s *Set) remove(name string) error { return ignoreMissing(s.saved.Remove(name)) }

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
