package raftlog

import (
	"errors"
	"log/slog"
	"math"
	"testing"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/storagetest"
)

// openLeadersLog opens the log of a leader. The log calls allow before each write to the disk.
// allow may block, or return the error with which the write fails.
func openLeadersLog(t *testing.T, allow func() error) *Log {
	t.Helper()
	l, err := Open(t.TempDir(), &ondisk.Config{Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys,
		SegmentBytes: 64 << 10, Fail: func(error) {},
		IsLeader: func() bool { return true }, Faults: func(step string) error {
			if step == "log.write" {
				return allow()
			}
			return nil
		}}, storagetest.VerifyAtOpen)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLog_OfALeader_ReturnsCommandsBeforeTheyAreSynced(t *testing.T) {
	write := make(chan struct{})
	l := openLeadersLog(t, func() error { <-write; return nil })
	if err := l.StoreLogs([]*raft.Log{testEntry(1), testEntry(2)}); err != nil {
		t.Fatal(err)
	}
	if err := wantEntries(l, 1, 2); err != nil {
		t.Errorf("Raft cannot read the entries to send them: %v", err)
	}
	if last, err := l.LastIndex(); last != 2 || err != nil {
		t.Errorf("last index %d, %v; want 2", last, err)
	}
	if n := l.SyncedUpTo(); n != 0 {
		t.Errorf("entry %d counts as synced", n)
	}
	next := make(chan error)
	go func() { next <- l.StoreLogs([]*raft.Log{{Index: 3, Term: 1, Type: raft.LogNoop}}) }()
	select {
	case err := <-next:
		t.Fatalf("the next write did not wait for the first: %v", err)
	case write <- struct{}{}: // the first write
	}
	if err := l.WaitSynced(2); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-next:
		t.Fatalf("an entry that is no command was not synced: %v", err)
	case write <- struct{}{}:
	}
	if err := <-next; err != nil {
		t.Fatal(err)
	}
	if n := l.SyncedUpTo(); n != math.MaxUint64 {
		t.Errorf("only entries up to %d count as synced", n)
	}
	close(write)
	if err := errors.Join(wantEntries(l, 1, 2), l.Close()); err != nil {
		t.Error(err)
	}
}

func TestLog_OfALeader_FailedWriteIsReportedToAllThatWaitForIt(t *testing.T) {
	l := openLeadersLog(t, func() error { return fs.ErrNoSpace })
	if err := l.StoreLogs([]*raft.Log{testEntry(1)}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := l.WaitSynced(1); !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("the entry counts as synced: %v", err)
		}
	}
	if n := l.SyncedUpTo(); n != 0 {
		t.Errorf("entry %d counts as synced", n)
	}
	if err := l.StoreLogs([]*raft.Log{testEntry(2)}); err == nil {
		t.Error("the log accepts entries after the gap")
	}
	_ = l.Close()
}
