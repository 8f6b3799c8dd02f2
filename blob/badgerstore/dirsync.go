package badgerstore

import (
	"fmt"
	"os"
	"time"

	"dfs/fs/durable"
)

// dirSyncer makes new files in a directory durable. Badger syncs its log files, but not always the
// directory that contains their names.
type dirSyncer struct {
	dir  string
	seen time.Time // modification time of the directory when it was last synced
}

// clockTick is longer than the resolution of file times. If the directory changed within this time,
// it may change again without getting a new modification time.
const clockTick = 50 * time.Millisecond

// sync syncs the directory if it has changed since the last sync.
func (n *dirSyncer) sync() error {
	info, err := os.Stat(n.dir)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	if changed := info.ModTime(); changed.Equal(n.seen) {
		return nil
	} else if time.Since(changed) > clockTick {
		n.seen = changed
	}
	if err := durable.SyncDir(n.dir); err != nil {
		return fmt.Errorf("sync directory %s: %w", n.dir, err)
	}
	return nil
}
