package storage

import (
	"time"

	badger "github.com/dgraph-io/badger/v4"
)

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
