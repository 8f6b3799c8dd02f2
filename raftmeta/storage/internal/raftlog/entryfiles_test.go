package raftlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
)

// raft-wal reads 64 KiB, and then the whole entry if that was not enough. An entry of just that
// length must not be taken for the first read.
func TestLog_ReadsEntriesOfAnyLength(t *testing.T) {
	l, err := openTestLog(t, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	sizes := []int{0, 1}
	for _, around := range []int{entryReadBytes, walReadBytes} {
		for size := around - 100; size < around+10; size++ {
			sizes = append(sizes, size)
		}
	}
	content := func(i int) []byte { return bytes.Repeat([]byte{byte(i + 1)}, sizes[i]) }
	for i := range sizes {
		if err := l.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogCommand, Data: content(i)}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range sizes {
		var entry raft.Log
		if err := l.read(uint64(i+1), &entry); err != nil || !bytes.Equal(entry.Data, content(i)) {
			t.Errorf("an entry of %d bytes is read with %d bytes, %v", sizes[i], len(entry.Data), err)
		}
	}
}

// Zeros that are written ahead must change neither the entries nor the size of the file, also after a
// restart and at the end of the segment.
func TestTailFile_WritesZerosAhead(t *testing.T) {
	const size = 3 * int64(len(zeros)) / 2
	dir := t.TempDir()
	files := entryFiles{walfs.New()}
	f, err := files.Create(dir, "segment", uint64(size))
	if err != nil {
		t.Fatal(err)
	}
	want := make([]byte, 0, size)
	for i := 0; int64(len(want)) < size; i++ {
		if i == 100 { // a restart, after which raft-wal replaces an incomplete write
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
			if f, err = files.OpenWriter(dir, "segment"); err != nil {
				t.Fatal(err)
			}
			want = want[:len(want)-10]
		}
		entry := bytes.Repeat([]byte{byte(i + 1)}, int(min(1000, size-int64(len(want)))))
		if n, err := f.WriteAt(entry, int64(len(want))); n != len(entry) || err != nil {
			t.Fatal(n, err)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		want = append(want, entry...)
		got, err := os.ReadFile(filepath.Join(dir, "segment"))
		if err != nil || int64(len(got)) != size || !bytes.Equal(got[:len(want)], want) ||
			len(bytes.Trim(got[len(want):], "\x00")) > 0 {
			t.Fatalf("after %d writes, the file of %d bytes is wrong: %v", i+1, len(got), err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
