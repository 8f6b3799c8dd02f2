package record

import (
	"slices"
	"sort"
	"strings"

	"dfs/fs"
)

// Anchors says what compaction may do with the extents that snapshots have. An anchored extent must
// stay in its blob for those snapshots. The zero value knows no snapshot.
type Anchors struct {
	existing  []NumberedSnapshot
	anchoring []NumberedSnapshot // those of them that anchor any extent
}

// ReadAnchors reads the anchors of a state at LevelMovedHistory or later.
func ReadAnchors(r Reader, p *Policies) (Anchors, error) {
	list, err := Snapshots(r, 0)
	a := Anchors{existing: slices.DeleteFunc(list, func(s NumberedSnapshot) bool { return s.Removed })}
	isOfBackup := func(s NumberedSnapshot) bool { return strings.HasPrefix(s.Name, backupPrefix) }
	backupRuns := false
	if err == nil && slices.ContainsFunc(a.existing, isOfBackup) {
		err = List(r, KeySession, nil, func(_ []byte, s *SessionRecord) bool {
			backupRuns = s.Mount.Path == fs.BackupPath && !s.Bound() && !s.Absence.Away()
			return !backupRuns
		})
	}
	for _, s := range a.existing {
		// Without an index, a mirror may have begun to copy the snapshot before there were anchors. And
		// a copy inherits the policy of its source, so that must be up to date.
		if !s.Indexed || p.Scanned < p.Raised || backupRuns && isOfBackup(s) {
			s.Anchored, s.AnchoredFrom = true, 0
		}
		if s.Anchored {
			a.anchoring = append(a.anchoring, s)
		}
	}
	return a, err
}

// backupPrefix begins the names of the snapshots that all versions of "dfs backup" make.
const backupPrefix = "backup-"

// Snapshots returns the existing snapshots, oldest first. The caller must not change the list.
func (a *Anchors) Snapshots() []NumberedSnapshot { return a.existing }

// FirstAfter returns the oldest snapshot that was made after the values of an era; 0: there is none.
func (a *Anchors) FirstAfter(era fs.SnapshotID) fs.SnapshotID {
	n := sort.Search(len(a.existing), func(n int) bool { return a.existing[n].ID > era })
	if n == len(a.existing) {
		return 0
	}
	return a.existing[n].ID
}

// IsAnchored reports whether an extent of an era must stay in its blob. holder is the snapshot whose
// history has the extent, or 0 for a present extent.
func (a *Anchors) IsAnchored(era, holder fs.SnapshotID) bool {
	return slices.ContainsFunc(a.anchoring, func(s NumberedSnapshot) bool {
		return s.AnchoredFrom <= era && era < s.ID && (holder == 0 || s.ID <= holder)
	})
}
