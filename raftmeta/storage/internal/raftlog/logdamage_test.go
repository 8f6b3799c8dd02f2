package raftlog

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft-wal/metadb"

	"dfs/fs"
	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/storagetest"
)

// Some kinds of damage make raft-wal's decoder panic. The log must refuse them like all others.
func TestLog_DamageThatTheDecoderPanicsOnIsRefused(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	fillLog(t, l, 1, 400)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) < 2 {
		t.Fatalf("the log has %d segments (%v), and the test needs at least 2", len(segments), err)
	}
	// after the headers of the segment and of the first frame: the fields of the first entry
	const begin = 40
	for at := int64(begin); at < begin+24; at++ {
		work := testfiles.CopyDir(t, dir)
		f, err := os.OpenFile(filepath.Join(work, filepath.Base(segments[0])), os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt(bytes.Repeat([]byte{0xff}, 12), at) // no varint is that long
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if l, err := openTestLog(t, work); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("damage at byte %d: %v, want %v", at, err, fs.ErrCorrupt)
			if err == nil {
				_ = l.Close() // the test has failed already
			}
		}
	}
}

// raft-wal completes a segment, and then notes in its database that the next one begins. If the
// process is killed in between, raft-wal refuses all later writes.
func TestLog_KilledAfterASegmentWasCompletedGoesOn(t *testing.T) {
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	defer func() { _ = l.Close() }()
	for i := uint64(1); ; i++ {
		before := map[string][]byte{metadb.FileName: nil, "seal": nil}
		for name := range before {
			content, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			before[name] = content
		}
		fillLog(t, l, i, i)
		l.awaitSegment()
		if segments, err := filepath.Glob(filepath.Join(dir, "*.wal")); err != nil || len(segments) < 2 {
			continue
		}
		crashed := testfiles.CopyDir(t, dir)
		for name, content := range before {
			if err := os.WriteFile(filepath.Join(crashed, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		l := mustOpenLog(t, crashed)
		fillLog(t, l, i+1, i+2)
		if err := errors.Join(wantEntries(l, 1, i+2), l.Close()); err != nil {
			t.Error(err)
		}
		checkClose(t, i)
		return
	}
}

// checkClose closes a log right after the entry that completes a segment.
func checkClose(t *testing.T, last uint64) {
	t.Helper()
	dir := t.TempDir()
	l := mustOpenLog(t, dir)
	for i := uint64(1); i <= last; i++ {
		fillLog(t, l, i, i)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, err := openFiles(dir, &ondisk.Config{Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys},
		storagetest.VerifyAtOpen)
	if err != nil {
		t.Fatal(err)
	}
	if l.mustCopy != "" {
		t.Errorf("after a clean stop, the log must be copied: %s", l.mustCopy)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}
