package state

import (
	"io"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/delta"
	"dfs/raftmeta/state/internal/record"
)

// Mirror returns that record; see fs.Mirrors.
func (v clusterView) Mirror() (fs.Mirror, error) { return record.ReadMirror(v.r) }

// WriteDelta is that method of fs.Mirrors.
func (v View) WriteDelta(r fs.DeltaRequest, to io.Writer) error {
	all, err := record.Snapshots(v.r, 0)
	if err != nil {
		return err
	}
	var trees [2]Reader
	first, last := len(all), 0
	for i, name := range []string{r.From, r.To} {
		if name == "" {
			continue
		}
		if name == fs.DeltaPresent {
			trees[i], last = v.r, len(all)
			continue
		}
		n, err := findSnapshot(all, name)
		if err != nil {
			return err
		}
		trees[i], first, last = record.PastOf(v.r, all[n:]), min(first, n), max(last, n)
	}
	eras := all[min(first, last):last]
	changed, err := new(batch).changedInodes(v.r, eras, math.MaxInt)
	if err != nil {
		return err
	}
	changes := delta.Changes{Inodes: changed, History: v.r, Eras: eras}
	if r.Again != nil {
		changes.Again = *r.Again
	}
	return delta.Write(to, trees[0], trees[1], r.Path, changes)
}

// WriteDeltaSince is WriteDelta from an earlier state of the same cluster, or from nothing for the zero
// View. It reads all inodes of both states.
//
// Deprecated: Use WriteDeltaAgain.
func (v View) WriteDeltaSince(before View, path string, to io.Writer) error {
	return v.WriteDeltaAgain(before, path, nil, to)
}

// WriteDeltaAgain is WriteDeltaSince with the list of fs.DeltaRequest.Again.
func (v View) WriteDeltaAgain(before View, path string, again []fs.Ino, to io.Writer) error {
	changed, err := delta.ChangedInodes(before.r, v.r)
	if err != nil {
		return err
	}
	return delta.Write(to, before.r, v.r, path, delta.Changes{Inodes: changed, Again: again})
}

// BackupMark returns the mark that a later state lists if it has all changes of this backup, which is
// named after the time at. It is 0 below feature level 15.
func (v View) BackupMark(at fs.Time) (fs.Time, error) {
	marks, err := record.ReadBackupMarks(v.r)
	switch {
	case slices.Contains(marks, at):
		return MarkAfterDump(at), nil
	case len(marks) > 0: // an older dfs backup leaves only the mark of its own session
		return marks[len(marks)-1], nil
	}
	return 0, err
}

// MarkAfterDump returns the mark that a backup must leave after its dump, if it has left the mark at
// before the dump.
func MarkAfterDump(at fs.Time) fs.Time { return at + 1 }

// DescendsFrom reports whether the cluster has reached this state from that of an earlier backup, and has
// not gone back in time. mark is that backup's BackupMark. If the backup is lost, before is the zero View.
// Without a mark, only a contradiction between the states counts.
func (v View) DescendsFrom(before View, mark fs.Time) (bool, error) {
	marks, err := record.ReadBackupMarks(v.r)
	if err != nil || before.r == nil {
		return mark != 0 && slices.Contains(marks, mark), err
	}
	contradicts, err := delta.Contradicts(before.r, v.r)
	return !contradicts && (mark == 0 || slices.Contains(marks, mark)), err
}
