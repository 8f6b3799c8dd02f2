package world

import (
	"fmt"
	"os"
	"path/filepath"

	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/model"
)

const rescued = "route rescue to the local disk"

// rescuedFile is a file that a mount has begun to save when its session ended, or space ran out.
type rescuedFile struct {
	*model.Call
	ino fs.Ino
}

// noteRescue returns the name under which a process saves a file.
func (m *mount) noteRescue(p *process, ino fs.Ino) string {
	if p.conn.Dead || ino == m.mappedFile {
		return fmt.Sprint("unchecked", ino)
	}
	k := m.observer(fmt.Sprintf("mount %s saves inode %d", m.link.Name, ino))
	for s, owner := range m.sessions {
		if end := m.hiddenSince(s); owner == m && m.ended[s] > m.synced {
			k.Begin = min(k.Begin, end)
		}
	}
	for _, refusal := range m.history.Causes[m.id] { // programs go on writing while a refused flush is saved
		if refusal > m.synced && !m.link.NoSpaceAt.IsZero() {
			k.Begin = min(k.Begin, refusal)
		}
	}
	k.Mount, m.unsaved = m.id, append(m.unsaved, rescuedFile{k, ino})
	return fmt.Sprint(k.ID)
}

// checkRescues records each file that was saved as complete: programs could have read that content
// when the session ended.
func (m *mount) checkRescues() {
	for _, r := range m.unsaved {
		for _, path := range must.Get(filepath.Glob(filepath.Join(m.cfg.Dir, "*", "*", "files", fmt.Sprint(r.ID)))) {
			tags := m.blocks.decode(must.Get(os.ReadFile(path)))
			m.Notef(m.link.Name, "#%d has saved %v", r.ID, tags)
			m.Reached[rescued]++
			m.history.Rescue(r.Call, model.Ino(r.ino), func(f *model.File) { f.Read(0, blocksMax, values(tags)) })
		}
	}
}
