package statedb

import (
	"bytes"
	"os"
	"syscall"
	"testing"

	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
)

// If another program fills the disk, what a transaction writes must already have its space.
func TestWrite_HasDiskSpaceBeforeItBegins(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer func() { _ = s.Close() }()
	numbers := map[int]bool{}
	for index := uint64(1); index <= 200; index++ {
		o := state.NewOverlay(state.NewMemory())
		if err := o.Set(ondisk.BE64(index), bytes.Repeat([]byte{7}, 100_000)); err != nil {
			t.Fatal(err)
		}
		if err := s.Write(o, Position{Index: index, Term: 1}, nil); err != nil {
			t.Fatal(err)
		}
		l := &s.live.log
		numbers[l.number] = true
		info, err := os.Stat(l.path(l.number))
		if _, next := os.Stat(l.path(l.number + 1)); err != nil || next == nil {
			continue // Badger has just begun another log, and shortens or deletes this one
		}
		if space := info.Sys().(*syscall.Stat_t).Blocks * 512; l.used < 100_000 || space < l.used {
			t.Fatalf("log %d has disk space for %d bytes, and %d may be written", l.number, space, l.used)
		}
	}
	if len(numbers) < 3 {
		t.Errorf("only the logs %v were used", numbers)
	}
}
