package diagnosis

import (
	"cmp"
	"fmt"
	"path/filepath"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

// lossFindings returns a finding for each mount that has lost unsynced changes.
func lossFindings(s *fs.Status) (list []Finding) {
	for i := range s.Sessions {
		if m := &s.Sessions[i]; m.Activity.LostFiles > 0 {
			list = append(list, LossFinding(m, "", ""))
		}
	}
	return list
}

// LossFinding describes a mount that has lost unsynced changes. lost and rescue are from its status
// file, which only its own machine can read. They may be empty.
func LossFinding(m *fs.SessionStatus, lost, rescue string) Finding {
	lost = cmp.Or(lost, fmt.Sprintf("unsynced changes of %d files and directories", m.Activity.LostFiles))
	saved := "says where copies are saved, if any"
	if rescue != "" {
		saved = "says that " + rescue
	}
	return NewFinding(kind.MountLostChanges, fmt.Sprint("session ", m.ID),
		fmt.Sprintf("the mount at %s on %s has lost %s", m.Mount.Path, m.Mount.Host, lost),
		fmt.Sprintf("write these files again; %s on that machine names them, and %s. This finding ends after "+
			"a day, or when the filesystem is mounted again", filepath.Join(m.Mount.Path, fs.StatusDir, "status"), saved))
}
