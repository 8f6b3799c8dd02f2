package compact

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

// table makes extents for a plan, one directly after the other.
type table struct {
	list []state.MappedExtent
	ino  fs.Ino
	end  uint64
	next uint64
}

func newTable() *table { return &table{ino: 1} }

// store adds an extent in a new blob of so many bytes, of which so many are in use.
func (t *table) store(bytes, length, live uint64) *table {
	t.next++
	return t.again(&state.BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: t.next},
		Length: uint32(length)}, LiveBytes: live}, bytes)
}

// full adds an extent that is all of a new blob.
func (t *table) full(sizes ...uint64) *table {
	for _, n := range sizes {
		t.store(n, n, n)
	}
	return t
}

func (t *table) again(b *state.BlobRecord, bytes uint64) *table {
	t.list = append(t.list, state.MappedExtent{Ino: t.ino, Stored: b, Extent: fs.Extent{Off: t.end, Len: bytes, Blob: b.ID}})
	t.end += bytes
	return t
}

func (t *table) inline(n int) *table {
	t.list = append(t.list, state.MappedExtent{Ino: t.ino, Extent: fs.Extent{Off: t.end, Len: uint64(n), Data: make([]byte, n)}})
	t.end += uint64(n)
	return t
}

func (t *table) hole() *table { t.end += 5; return t }
func (t *table) file() *table { t.ino, t.end = t.ino+1, 0; return t }

// moved formats what a plan moves: the numbers of the extents, from 0 on, for each new blob.
func (t *table) moved() string {
	number := map[[2]uint64]int{}
	for n, e := range t.list {
		number[[2]uint64{uint64(e.Ino), e.Off}] = n
	}
	var blobs []string
	p := plan{full: func(batch []state.MappedExtent) error {
		var list []string
		for _, e := range batch {
			list = append(list, fmt.Sprint(number[[2]uint64{uint64(e.Ino), e.Off}]))
		}
		blobs = append(blobs, strings.Join(list, " "))
		return nil
	}}
	for _, e := range t.list {
		_ = p.add(e)
	}
	_ = p.end()
	return strings.Join(blobs, " | ")
}

func TestPlan_MovesWhatIsWorthIt(t *testing.T) {
	for _, c := range []struct {
		name string
		t    *table
		want string
	}{
		{"nothing", newTable(), ""},
		{"full blobs", newTable().full(4*mib, 4*mib, 4*mib), ""},
		{"a blob of which two thirds are left", newTable().store(2*mib, 3*mib, 2*mib), "0"},
		{"a blob of which more is left", newTable().store(2*mib+1, 3*mib, 2*mib+1), ""},
		{"what is left of several blobs, in several files", newTable().store(kib, mib, kib).hole().store(kib, mib,
			kib).full(mib).file().store(kib, mib, kib), "0 1 3"},
		{"more than a new blob can hold", newTable().store(2*mib, 4*mib, 2*mib).hole().store(2*mib, 4*mib,
			2*mib).hole().store(kib, 4*mib, kib), "0 1 | 2"},

		{"a log", newTable().full(kib, kib, kib, kib), "0 1 2 3"},
		{"a log with little behind a large blob", newTable().full(mib, kib, kib, kib), "1 2 3"},
		{"a log with as much behind a blob as it has", newTable().full(4*kib, kib, kib, kib, kib), "0 1 2 3 4"},
		{"a log with one extent behind a large blob", newTable().full(mib, kib), ""},
		{"a log of more than a blob", newTable().full(900*kib, 900*kib, 900*kib, 900*kib, 900*kib, 900*kib), "0 1 2 3 | 4 5"},
		{"a log of long extents", newTable().full(mib, mib, mib), ""},
		{"files with one extent each", newTable().full(kib).file().full(kib).file().full(kib), ""},
		{"small extents with holes between them", newTable().full(kib).hole().full(kib).hole().full(kib), ""},
		{"data in the metadata", newTable().inline(4 * kib).inline(4 * kib).inline(100), "0 1 2"},
		{"a small file", newTable().inline(4 * kib), ""},

		{"a blob that clones share", newTable().store(mib, mib, 2*mib).full(kib, kib), "1 2"},
		{"a log that clones share", newTable().store(kib, kib, 2*kib).store(kib, kib, 2*kib).store(kib, kib, 2*kib), ""},
		{"the rest of a blob that clones share", newTable().store(kib, mib, 2*kib).file().store(kib, mib, 2*kib), "0 1"},
	} {
		if got := c.t.moved(); got != c.want {
			t.Errorf("%s: the plan moves %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPlan_DoesNotRewriteABlobForAFewWritesInIt(t *testing.T) {
	tab := newTable()
	old := &state.BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 2, Counter: 1}, Length: 4 * mib}, LiveBytes: 3 * mib}
	for range 256 {
		tab.again(old, 12*kib).full(4 * kib)
	}
	if got := tab.moved(); got != "" {
		t.Errorf("a quarter of the blob was overwritten, and the plan moves %.40q…", got)
	}
}

func TestPlan_KeepsTheBoundsOfATransaction(t *testing.T) {
	tab := newTable()
	for range 3 * batchExtents {
		tab.full(100)
	}
	for range 3 * batchInline / (4 * kib) {
		tab.inline(4 * kib)
	}
	p := plan{full: func(batch []state.MappedExtent) error {
		if s := sizeOf(batch); s.bytes > fs.BlobMax || s.inline > batchInline || s.extents > batchExtents {
			t.Errorf("a new blob gets %+v", s)
		}
		return nil
	}}
	for _, e := range tab.list {
		_ = p.add(e)
	}
	_ = p.end()
}

// compacted returns the lengths of a file's extents after a round, if they were in a blob each.
func compacted(sizes []uint64) (next []uint64, copied uint64) {
	tab := newTable().full(sizes...)
	joined := map[uint64]uint64{} // by offset: the length
	p := plan{full: func(batch []state.MappedExtent) error {
		start, end := batch[0].Off, batch[0].Off
		for _, e := range batch {
			if e.Off != end {
				start = e.Off
			}
			end = e.End()
			joined[start] = end - start
			copied += e.Len
		}
		return nil
	}}
	for _, e := range tab.list {
		_ = p.add(e)
	}
	_ = p.end()
	end := uint64(0)
	for _, e := range tab.list {
		if e.Off < end {
			continue
		}
		n := max(e.Len, joined[e.Off])
		next, end = append(next, n), e.Off+n
	}
	return next, copied
}

// Logs grow at different speeds, in steps of different sizes, and are compacted now and then.
func TestPlan_GivesLogsLongExtentsAndCopiesTheirBytesFewTimes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 40 {
		step, perRound := 1+r.IntN(300*kib), 1+r.IntN(300)
		var log []uint64
		length, copied := uint64(0), uint64(0)
		for range 100 {
			for range 1 + r.IntN(perRound) {
				n := uint64(1 + r.IntN(step))
				log = append(log, n)
				length += n
			}
			next, n := compacted(log)
			log, copied = next, copied+n
		}
		if most := 20 + int(length/mib); len(log) > most {
			t.Errorf("steps of up to %d bytes, %d between two rounds: %d MiB have %d extents, want at most %d", step,
				perRound, length/mib, len(log), most)
		}
		if copied > 4*length {
			t.Errorf("steps of up to %d bytes, %d between two rounds: each byte was copied %d times", step,
				perRound, copied/length)
		}
	}
}
