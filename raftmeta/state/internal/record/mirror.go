package record

import (
	"strings"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Mirror has the value of the last command.SetMirror.
type Mirror struct{ fs.Mirror }

func (r *Mirror) wire(c *wire.Coder) { command.WireMirror(c, &r.Mirror) }

// ReadMirror returns the zero value if the cluster has never been a mirror.
func ReadMirror(r Reader) (fs.Mirror, error) {
	var m Mirror
	_, err := Get(r, []byte(KeyMirror), &m)
	return m.Mirror, err
}

// MirrorRefuses reports whether a session must be read-only because of a mirror. The mirror's earlier
// writers stay read-only after a promotion.
func MirrorRefuses(m *fs.Mirror, who *fs.Mount) bool {
	if m.Active() {
		return who.Path != m.Writer && who.Path != fs.CompactorPath
	}
	return m.Version > 0 && strings.HasPrefix(who.Path, fs.MirrorWriterPrefix)
}

// BackupMarks has the times at which the last sessions of "dfs backup" were opened, the oldest first.
// A cluster that goes back in time forgets some, so its next backups show that. Counters cannot show
// it, because they catch up.
type BackupMarks struct{ Opened []fs.Time }

// BackupMarksMax bounds BackupMarks. A backup leaves three.
const BackupMarksMax = 1 << 14

func (r *BackupMarks) wire(c *wire.Coder) { wire.Slice(c, &r.Opened, wire.Int[fs.Time]) }

// ReadBackupMarks returns BackupMarks.Opened.
func ReadBackupMarks(r Reader) ([]fs.Time, error) {
	var marks BackupMarks
	_, err := Get(r, []byte(KeyBackupMarks), &marks)
	return marks.Opened, err
}
