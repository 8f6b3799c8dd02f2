package tables

import (
	"bytes"
	"math"
	"os"
	"runtime"
	"sort"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/y"
	"golang.org/x/sys/unix"
)

// Badger reads its tables through memory maps, and has no option for madvise(2). For each page that
// is not cached, Linux reads all pages around it: 128 KiB to several MiB (do_sync_mmap_readahead in
// mm/filemap.c). That suits scans and compactions, but a look-up needs only a few pages. So the Guard
// maps the tables with MADV_RANDOM, and touches these pages before Badger does.

// PrefetchKey reads the pages from the disk that Badger needs to look up a key at a timestamp. It
// reports no error, because the check after the look-up does.
func (g *Guard) PrefetchKey(key []byte, ts uint64) {
	from, hash := y.KeyWithTs(key, ts), y.Hash(key)
	_ = g.visit(from, y.KeyWithTs(key, 0), func(b *blocks) error {
		if b.filter.probes == 0 || y.Filter(b.index.BloomFilterBytes()).MayContain(hash) {
			b.touch(from)
		}
		return nil
	})
}

// PrefetchSeek is PrefetchKey for an iterator with a prefix. It covers the seek, and [PrefetchBytes] of
// the entries that follow in each table.
func (g *Guard) PrefetchSeek(key, prefix []byte) {
	from := y.KeyWithTs(key, math.MaxUint64)
	g.mu.RLock()
	defer g.mu.RUnlock()
	for level, list := range g.levels {
		if level > 0 { // the iterator begins in one table, even if that begins after the key
			list = list[firstToReach(list, from):]
			list = list[:min(len(list), 1)]
		}
		for _, t := range list {
			if y.CompareKeys(t.last, from) >= 0 && (y.CompareKeys(t.first, from) <= 0 || bytes.HasPrefix(t.first, prefix)) {
				_ = t.use(func(b *blocks) error { b.touch(from); return nil })
			}
		}
	}
}

// PrefetchBytes is half of one of Badger's blocks.
const PrefetchBytes = 2 << 10

// firstToReach returns the index of the first table that ends at or after a key. The tables do not
// overlap.
func firstToReach(list []*guarded, key []byte) int {
	return sort.Search(len(list), func(i int) bool { return y.CompareKeys(list[i].last, key) >= 0 })
}

var pageBytes = os.Getpagesize()

// touchMax bounds the bytes that touch reads page by page. A block with a large value has more.
const touchMax = 32 << 10

// touch reads the block in which a key would be, and the next one, where the search may end.
func (b *blocks) touch(key []byte) {
	var block fb.BlockOffset
	first := b.find(key)
	b.index.Offsets(&block, first)
	begin := int(block.Offset())
	b.index.Offsets(&block, min(first+1, b.count-1))
	data := b.file[begin:min(int(block.Offset()+block.Len()), begin+touchMax)]
	sum := data[len(data)-1]
	for i := 0; i < len(data); i += pageBytes {
		sum += data[i]
	}
	runtime.KeepAlive(sum) // or the compiler drops the reads
}

// aheadBytes is the default of Linux for one request to read ahead. It ignores the rest of a larger
// one.
const aheadBytes = 128 << 10

// readAhead starts to read the bytes [from, to) of the file in large pieces.
func (b *blocks) readAhead(from, to int) {
	to = min(to, len(b.file))
	for from -= from % pageBytes; from < to; from += aheadBytes {
		_ = unix.Madvise(b.file[from:min(from+aheadBytes, to)], unix.MADV_WILLNEED) // it is only advice
	}
}
