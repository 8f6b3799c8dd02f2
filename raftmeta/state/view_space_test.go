package state

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
)

type scanCounter struct {
	Reader
	scans int
}

func (c *scanCounter) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	c.scans++
	return c.Reader.Scan(from, to, fn)
}

func TestSampleOfDeletedFiles_TakesOneScanForEachRunOfThem(t *testing.T) {
	kv, present, empty := record.NewMemory(), []fs.Ino{5, 40, 41, 99}, []fs.Ino{6, 20, 39}
	orphans := []*record.Inode{{}, {}}
	orphans[0].Ino, orphans[1].Ino = 70, 71
	var want uint64
	for ino := fs.Ino(5); ino < 100; ino++ {
		e := fs.Extent{Len: uint64(ino), Data: make([]byte, ino)}
		if slices.Contains(empty, ino) {
			e.Len = 0
		} else {
			must.Do(kv.Set(record.ExtentKey(ino, e.End()), record.EncodeExtent(0, e)))
		}
		if slices.Contains(present, ino) {
			continue
		}
		want += e.Len
		if ino != 70 && ino != 71 {
			must.Do(kv.Set(record.KeptKey(ino), record.Encode(&record.Kept{})))
		}
	}
	r := &scanCounter{Reader: kv}
	s := extentSample{r: r}
	must.Succeed(t, s.addDeleted(orphans))
	if s.bytes != want || r.scans > 5 {
		t.Errorf("%d bytes in %d scans, want %d", s.bytes, r.scans, want)
	}
}
