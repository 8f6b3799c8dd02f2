package statedb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	badger "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

// badgerOptions configures Badger for a cache of the log: writes are not synced, values are stored
// in the tree beside their keys, block checksums are verified at each read, and Badger's own caches
// are off. Each error that Badger logs marks the database as damaged, because some failures are
// only logged.
func (s *StateDB) badgerOptions(d *database) badger.Options {
	o := badger.DefaultOptions(filepath.Join(s.dir, d.name))
	o.Logger = badgerLogger{s.logger, func(text string) { s.markDamaged(d, errors.New(text)) }}
	o.ChecksumVerificationMode = options.OnBlockRead
	o.MemTableSize = s.memtableBytes
	o.BaseTableSize = min(o.BaseTableSize, s.memtableBytes)
	o.NumMemtables = 2
	o.ValueThreshold = min(1<<20, s.memtableBytes*15/100)
	o.ValueLogFileSize = 16 << 20
	o.NumCompactors = 2     // the fewest that Badger allows
	o.NumVersionsToKeep = 1 // of those at or below the timestamp of SetDiscardTs; newer ones are kept
	o.Compression = options.None
	o.BlockCacheSize = 0
	o.IndexCacheSize = 0
	o.DetectConflicts = false
	o.MetricsEnabled = false
	o.SyncWrites = false
	// The caller of Open locks the directory. Badger's own lock would do harm: a child process inherits
	// it between fork and exec, and StateDB.replace could then not reopen the database.
	o.BypassLockGuard = true
	if s.key != nil {
		o.EncryptionKey = s.key
		o.BlockCacheSize = s.memtableBytes / 4 // without it, each read of a key decrypts a block
		o.IndexCacheSize = indexCacheBytes
	}
	return o
}

// indexCacheBytes is the size with which Badger creates the cache for the indexes of encrypted
// tables, until fitIndexCache changes it. Badger derives the precision of the cache's statistics
// from it.
const indexCacheBytes = 1 << 30

// indexCacheSpare is the least space in the cache beside twice the present indexes, in bytes.
const indexCacheSpare = 8 << 20

// fitIndexCache lets Badger keep the indexes of all encrypted tables in memory. They have about 2 %
// of the size of the state. Without them, each read of a key would decrypt the whole index of a
// table. A larger cache would be a waste: Badger leaves the indexes of deleted tables in it until
// it is full.
//
// Badger does not need the cache if the tables are not encrypted, because it maps them into memory.
// The writer calls fitIndexCache after each batch; it looks at the tables once a second at most.
func (d *database) fitIndexCache() {
	if len(d.db.Opts().EncryptionKey) == 0 || time.Since(d.fitted) < time.Second {
		return
	}
	d.fitted = time.Now()
	size := int64(0)
	for _, t := range d.db.Tables() {
		size += int64(t.IndexSz)
	}
	_, _ = d.db.CacheMaxCost(badger.IndexCache, 2*size+indexCacheSpare) // fails only for unknown caches
}

// badgerLogger passes Badger's log messages on to slog. After some errors Badger only logs them and
// continues, for example when it cannot read a table or write a memtable. So every error message is
// also passed to onError.
type badgerLogger struct {
	to      *slog.Logger
	onError func(text string)
}

func line(format string, args []any) string {
	return "badger: " + strings.TrimSpace(fmt.Sprintf(format, args...))
}

func (l badgerLogger) Errorf(format string, args ...any) {
	text := line(format, args)
	l.to.Error(text)
	l.onError(text)
}
func (l badgerLogger) Warningf(format string, args ...any) {
	text, level := line(format, args), slog.LevelWarn
	if strings.Contains(text, "might be too small") || strings.Contains(text, "Cache life expectancy") {
		level = slog.LevelDebug // each scan of an encrypted state replaces everything in Badger's caches
	}
	l.to.Log(context.Background(), level, text)
}
func (l badgerLogger) Infof(format string, args ...any) { l.to.Debug(line(format, args)) }
func (l badgerLogger) Debugf(string, ...any)            {}
