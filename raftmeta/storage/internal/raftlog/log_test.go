package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/storagetest"
	"dfs/test/dice"
	"dfs/test/tier"
)

func openTestLog(t *testing.T, dir string) (*Log, error) {
	t.Helper()
	return Open(dir, &ondisk.Config{Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys, SegmentBytes: 64 << 10,
		Fail: func(error) {}}, storagetest.VerifyAtOpen)
}

func mustOpenLog(t *testing.T, dir string) *Log {
	t.Helper()
	l, err := openTestLog(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func testEntry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1 + index/10, Type: raft.LogCommand,
		Data:       bytes.Repeat([]byte{byte(index)}, 100+int(index)),
		Extensions: bytes.Repeat([]byte{7}, int(index%3)*8)}
}

func fillLog(t *testing.T, l *Log, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i += 2 {
		entries := []*raft.Log{testEntry(i)}
		if i < to {
			entries = append(entries, testEntry(i+1))
		}
		if err := l.StoreLogs(entries); err != nil {
			t.Fatal(err)
		}
	}
}

func wantEntries(l *Log, from, to uint64) error {
	for i := from; i <= to; i++ {
		var got raft.Log
		if err := l.GetLog(i, &got); err != nil {
			return err
		}
		if want := testEntry(i); got.Term != want.Term || !bytes.Equal(got.Data, want.Data) ||
			!bytes.Equal(got.Extensions, want.Extensions) {
			return fmt.Errorf("entry %d differs from the one that was stored", i)
		}
	}
	return nil
}

func TestLog_KeepsEntriesAndValuesOverRestart(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 40)
	if err := errors.Join(wantEntries(l, 1, 40), l.SetUint64([]byte("CurrentTerm"), 9),
		l.Set([]byte("LastVoteCand"), []byte("x")),
		l.DeleteRange(31, 40), l.DeleteRange(1, 5), l.Close()); err != nil {
		t.Fatal(err)
	}
	l = mustOpenLog(t, dir)
	defer func() { _ = l.Close() }()
	if err := wantEntries(l, 6, 30); err != nil {
		t.Error(err)
	}
	var e raft.Log
	if err := l.GetLog(31, &e); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("a deleted entry: %v, want %v", err, raft.ErrLogNotFound)
	}
	if term, err := l.GetUint64([]byte("CurrentTerm")); term != 9 || err != nil {
		t.Errorf("the term is %d (%v), want 9", term, err)
	}
	if none, err := l.GetUint64([]byte("LastVoteTerm")); none != 0 || err != nil {
		t.Errorf("a value that was never set is %d (%v), want 0", none, err)
	}
}

// After any bit of a log was flipped, the log must either be refused or have all its entries
// unchanged.
func TestLog_AnyFlippedBitIsRefusedOrHarmless(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 400) // more than two segments
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) < 2 {
		t.Fatalf("the log has %d segments (%v), and the test needs at least 2", len(segments), err)
	}
	refused := 0
	for i := range 120 {
		work := testfiles.CopyDir(t, dir)
		path := filepath.Join(work, filepath.Base(segments[i%len(segments)]))
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		at := dice.N(info.Size())
		storagetest.Flip(t, path, at)
		l, err := openTestLog(t, work)
		if err != nil {
			refused++
			if !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("byte %d of %s changed: the log is refused with %v, want ErrCorrupt", at, filepath.Base(path), err)
			}
			continue
		}
		if err := wantEntries(l, 1, 400); err != nil {
			t.Errorf("byte %d of %s changed: the log was opened, but %v", at, filepath.Base(path), err)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
	if refused < 20 {
		t.Errorf("only %d of 120 changes were detected", refused)
	}
}

func TestLog_RefusesALostTail(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 11) // one segment; the last write is entry 11 alone
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	segments, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	data, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	end := len(bytes.TrimRight(data, "\x00"))
	storagetest.Flip(t, segments[0], int64(end-60)) // in entry 11: raft-wal needs less than that for the end of the write
	if l, err := openTestLog(t, dir); !errors.Is(err, fs.ErrCorrupt) {
		last, _ := l.LastIndex()
		t.Fatalf("the log was opened, and ends at entry %d: %v", last, err)
	}
}

// A long log is verified only in part before the node starts.
func TestLog_VerifiesTheRestLater(t *testing.T) {
	tier.Slow.Test(t)
	storagetest.VerifyLater(t)
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 100)
	for i := uint64(101); i < 10_000; i += 100 {
		fillLog(t, l, i, i+99)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = mustOpenLog(t, dir)
	l.VerifyRest(t.Context())
	want := int64(0)
	for i := uint64(1); i <= 10_000; i++ {
		want += int64(entryBytes(testEntry(i)))
	}
	if l.failed.Load() || l.BytesWritten() != want {
		t.Errorf("failed %v; %d bytes in the log, want %d", l.failed.Load(), l.BytesWritten(), want)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	segments, err := ondisk.NumberedFiles(dir, ".wal")
	if err != nil || len(segments) < 3 {
		t.Fatal(segments, err)
	}
	for i := range 40 { // more than the padding and the time of an entry, which no checksum covers
		storagetest.Flip(t, segments[1], int64(5000+i))
	}
	l = mustOpenLog(t, dir)
	if l.VerifyRest(t.Context()); !l.failed.Load() {
		t.Error("the damaged entry was not found")
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

// Raft deletes the whole log when it has received a snapshot, and the next entry may come much later.
func TestLog_VerifiesNoDeletedEntries(t *testing.T) {
	storagetest.VerifyLater(t)
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 100)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = mustOpenLog(t, dir)
	defer func() { _ = l.Close() }()
	if err := l.DeleteRange(1, 100); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { l.VerifyRest(t.Context()); close(done) }()
	select {
	case <-done:
	case <-time.After(10 * time.Second):
		t.Fatal("VerifyRest still looks for entries in an empty log")
	}
	if l.failed.Load() {
		t.Error("an empty log is said to be damaged")
	}
}

func TestLog_StableValueOfAnotherKeyIsRefused(t *testing.T) {
	l := mustOpenLog(t, t.TempDir())
	defer func() { _ = l.Close() }()
	if err := l.SetUint64([]byte("CurrentTerm"), 3); err != nil {
		t.Fatal(err)
	}
	raw, err := l.wal.Get([]byte("CurrentTerm"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range raw {
		bad := bytes.Clone(raw)
		bad[i] ^= 4
		if _, err := ondisk.DecodeValue([]byte("CurrentTerm"), bad); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("byte %d changed: %v, want %v", i, err, fs.ErrCorrupt)
		}
	}
	if _, err := ondisk.DecodeValue([]byte("LastVoteTerm"), raw); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("the value of another key: %v, want %v", err, fs.ErrCorrupt)
	}
}

func TestLog_CutOnPurposeIsNoLoss(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 20)
	if err := l.DeleteRange(1, 20); err != nil { // as after a snapshot was restored
		t.Fatal(err)
	}
	crashed := testfiles.CopyDir(t, dir)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = mustOpenLog(t, crashed)
	defer func() { _ = l.Close() }()
	if err := l.StoreLogs([]*raft.Log{testEntry(50)}); err != nil { // the first entry after the snapshot
		t.Fatal(err)
	}
	if err := wantEntries(l, 50, 50); err != nil {
		t.Error(err)
	}
}

func TestLog_FailureIsForGood(t *testing.T) {
	var failure error
	l, err := Open(t.TempDir(), &ondisk.Config{Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys,
		Fail: func(err error) { failure = err }}, storagetest.VerifyAtOpen)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	fillLog(t, l, 1, 2)
	if err := l.StoreLogs([]*raft.Log{testEntry(9)}); err == nil || failure == nil { // leaves a gap
		t.Fatalf("a write that must fail: %v; the node was stopped with %v", err, failure)
	}
	if err := l.StoreLogs([]*raft.Log{testEntry(3)}); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a write after a failed one: %v, want %v", err, fs.ErrClosed)
	}
}

func TestLogCache_IsTheLogOrNothing(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	c := newLogCache(3000)
	stored := map[uint64]uint64{} // index → term
	first, last, term := uint64(1), uint64(0), uint64(1)
	for range 5000 {
		switch rng.IntN(6) {
		case 0: // the end of the log is deleted, because it conflicts with the leader's
			if last > first {
				from := first + rng.Uint64N(last-first+1)
				c.remove(from, last)
				for i := from; i <= last; i++ {
					delete(stored, i)
				}
				last, term = from-1, term+1
			}
		case 1: // the beginning is deleted after a snapshot
			if last > first {
				to := first + rng.Uint64N(last-first)
				c.remove(first, to)
				for i := first; i <= to; i++ {
					delete(stored, i)
				}
				first = to + 1
			}
		default:
			last++
			stored[last] = term
			c.put([]*raft.Log{{Index: last, Term: term, Data: make([]byte, rng.IntN(800))}})
		}
		for i := uint64(1); i <= last+1; i++ {
			var e raft.Log
			if c.get(i, &e) && (e.Index != i || e.Term != stored[i]) {
				t.Fatalf("the cache returns entry %d of term %d for index %d, where the log has one of term %d", e.Index,
					e.Term, i, stored[i])
			}
		}
		if c.size > 3000 {
			t.Fatalf("the cache holds %d bytes, want at most 3000", c.size)
		}
	}
}
