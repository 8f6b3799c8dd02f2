package raftlog

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/testfiles"
)

// withFreeDescriptors runs fn while the process can open only n more files.
func withFreeDescriptors(t *testing.T, n int, fn func()) {
	t.Helper()
	var old syscall.Rlimit
	open, err := os.ReadDir("/proc/self/fd")
	if err = errors.Join(err, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old)); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: uint64(len(open) - 1 + n),
		Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) }()
	fn()
}

func TestLog_WithoutDescriptorsIsNotCalledDamaged(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 400)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for free := range 100 {
		var err error
		work := testfiles.CopyDir(t, dir) // raft-wal keeps its database locked after an error
		withFreeDescriptors(t, free, func() { l, err = openTestLog(t, work) })
		if err == nil {
			if err := errors.Join(wantEntries(l, 1, 400), l.Close()); err != nil {
				t.Error(err)
			}
			return
		}
		if e := fs.AsSystemError(err); errors.Is(err, fs.ErrCorrupt) || e == nil || !strings.Contains(e.Error(), "ulimit -n") {
			t.Fatalf("with %d descriptors: %v", free, err)
		}
	}
	t.Error("the log cannot be opened")
}
