package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Backups has the places that command.NoteBackup has named, the most recently named last.
type Backups struct{ Places []fs.BackupStatus }

func (r *Backups) wire(c *wire.Coder) { wire.Slice(c, &r.Places, command.WireBackup) }

// ReadBackups returns that list.
func ReadBackups(r Reader) ([]fs.BackupStatus, error) {
	var b Backups
	_, err := Get(r, []byte(KeyBackups), &b)
	return b.Places, err
}
