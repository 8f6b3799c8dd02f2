package writeback

import (
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// droppedFiles has the last files whose dirty data dropIfOrphan has dropped.
type droppedFiles struct {
	mu           sync.Mutex
	newer, older map[fs.Ino]bool
	ledger       *ledger.Ledger
	records      []*ledger.Change // of the newest files, for the process after a crash
}

// droppedRecordsMax bounds droppedFiles.records.
const droppedRecordsMax = 4096

// isDropped reports whether a record is one of droppedFiles.records. Older versions ignore these.
func isDropped(c *ledger.Change) bool { return c.Created && !c.Unsynced.Load() }

func (d *droppedFiles) add(ino fs.Ino) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.note(ino)
	d.records = append(d.records, d.ledger.AddChange(ino, true))
	if len(d.records) > droppedRecordsMax {
		d.ledger.Changes.Remove(d.records[0])
		d.records = d.records[1:]
	}
}

// note is add without a record; mu is held.
func (d *droppedFiles) note(ino fs.Ino) {
	if d.newer == nil || len(d.newer) == droppedMin {
		d.newer, d.older = map[fs.Ino]bool{}, d.newer
	}
	d.newer[ino] = true
}

func (d *droppedFiles) remove(ino fs.Ino) (had bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.newer[ino] && !d.older[ino] {
		return false
	}
	if i := slices.IndexFunc(d.records, func(c *ledger.Change) bool { return c.Ino == ino }); i >= 0 {
		d.ledger.Changes.Remove(d.records[i])
		d.records = slices.Delete(d.records, i, i+1)
	}
	delete(d.newer, ino)
	delete(d.older, ino)
	return true
}

func (d *droppedFiles) has(ino fs.Ino) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.newer[ino] || d.older[ino]
}
