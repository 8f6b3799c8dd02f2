package diagnosis

import (
	"slices"
	"testing"
	"time"

	"dfs/fs"
)

func TestAlarms_NoticeOnePlaceWhoseBackupsHaveStopped(t *testing.T) {
	for _, stopped := range []fs.BackupStatus{{Place: "service", Every: 24 * time.Hour}, {Place: "cron", Complete: true}} {
		for hours, want := range map[time.Duration]bool{0: false, 36: false, 37: true, -100: true} {
			now := fs.Time(hours * time.Hour)
			s := &fs.Status{Time: now, Backups: []fs.BackupStatus{{Place: "weekly", Every: 7 * 24 * time.Hour, Complete: true},
				{Place: "works", Every: time.Hour, Complete: true, Time: now}, stopped}}
			if got := slices.ContainsFunc(Alarms(s), func(f Finding) bool { return f.Name == "backup-overdue" }); got != want {
				t.Errorf("%s: an alarm after %d hours: %t", stopped.Place, hours, got)
			}
		}
	}
}
