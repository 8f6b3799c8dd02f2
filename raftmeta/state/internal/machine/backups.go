package machine

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

func (c *env) noteBackup(m *command.NoteBackup) error {
	list, err := record.ReadBackups(c.KV)
	if err != nil {
		return err
	}
	b := m.BackupStatus
	i := slices.IndexFunc(list, func(old fs.BackupStatus) bool { return old.Place == b.Place })
	if i < 0 && !m.Remove && c.n.Level >= record.LevelBackupHosts { // the place may be known without its host
		i = slices.IndexFunc(list, func(old fs.BackupStatus) bool { return b.IsAt(old.Place) })
	}
	if i >= 0 {
		b.Every = cmp.Or(b.Every, list[i].Every)
		if !b.Complete { // a service that restarts all the time must not put off the alarm
			b.Complete, b.Time, b.CheckBackups = list[i].Complete, list[i].Time, list[i].CheckBackups
		}
		list = slices.Delete(list, i, i+1)
	}
	if !m.Remove {
		list = append(list, b)
	}
	if len(list) > fs.BackupPlacesMax { // a place without a schedule goes first
		i := max(0, slices.IndexFunc(list, func(b fs.BackupStatus) bool { return b.Every == 0 }))
		list = slices.Delete(list, i, i+1)
	}
	return c.Put([]byte(record.KeyBackups), &record.Backups{Places: list})
}
