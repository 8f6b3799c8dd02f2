package badgerstore

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"dfs/fs"
)

// badgerLogger receives Badger's log. Badger reports some failures only there, and otherwise treats
// them as successes: a failed sync of the value log, a memtable that cannot be flushed, a damaged
// table that is ignored at start. So badgerLogger fails the store for every error that Badger logs,
// except for errors of reads.
type badgerLogger struct {
	log  *slog.Logger
	fail func(error)
	leak func() // Badger will not release one of its locks; withValue then fails the store
	// compacted is called in the goroutine of Flatten, after each of its compactions.
	compacted func()
}

// invalidRead starts the message that Badger logs for a record with damaged lengths. Badger then
// does not unlock the file.
const invalidRead = "Invalid read: vp"

// readErrors returns the beginnings of the messages that Badger logs when it cannot read one value.
// These are not failures of the store: the reader gets an empty value, and returns ErrCorrupt.
func readErrors() []string { return []string{"Unable to read: Key", "Key: "} }

func (w *badgerLogger) Errorf(format string, args ...any) {
	text := formatLine(format, args)
	for _, prefix := range readErrors() {
		if strings.HasPrefix(format, prefix) {
			w.log.Debug("badger cannot read a value", "msg", text)
			return
		}
	}
	w.log.Error("badger", "msg", text)
	if strings.HasPrefix(format, invalidRead) {
		w.leak()
		return
	}
	w.fail(fmt.Errorf("badger: %s: %w", text, fs.ErrUnavailable))
}

func (w *badgerLogger) Warningf(format string, args ...any) {
	w.log.Warn("badger", "msg", formatLine(format, args))
}

func (w *badgerLogger) Infof(format string, args ...any) {
	w.debug(format, args)
	if strings.HasPrefix(format, compactionEnded) {
		w.compacted()
	}
}

func (w *badgerLogger) Debugf(format string, args ...any) { w.debug(format, args) }

func (w *badgerLogger) debug(format string, args []any) {
	if w.log.Enabled(context.Background(), slog.LevelDebug) {
		w.log.Debug("badger", "msg", formatLine(format, args))
	}
}

func formatLine(format string, args []any) string {
	return strings.TrimSpace(fmt.Sprintf(format, args...))
}
