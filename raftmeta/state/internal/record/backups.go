package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// LevelBackupHosts lets the first command.NoteBackup that names the host of a place take over the
// entry that has only its path.
const LevelBackupHosts = 19

// Backups has the places that command.NoteBackup has named, the most recently named last.
type Backups struct{ Places []fs.BackupStatus }

func (r *Backups) wire(c *wire.Coder) { wire.Slice(c, &r.Places, command.WireBackup) }

// ReadBackups returns that list.
func ReadBackups(r Reader) ([]fs.BackupStatus, error) {
	var b Backups
	_, err := Get(r, []byte(KeyBackups), &b)
	return b.Places, err
}
