package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"dfs/fs"
	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/storage/internal/storagetest"
	"dfs/test/dice"
)

func vote(l *Log, term uint64, candidate string) error {
	return errors.Join(l.SetUint64([]byte("CurrentTerm"), term), l.SetUint64([]byte("LastVoteTerm"), term),
		l.Set([]byte("LastVoteCand"), []byte(candidate)))
}

func wantVote(l *Log, term uint64, candidate string) error {
	now, err1 := l.GetUint64([]byte("CurrentTerm"))
	voted, err2 := l.GetUint64([]byte("LastVoteTerm"))
	cand, err3 := l.Get([]byte("LastVoteCand"))
	if now != term || voted != term || string(cand) != candidate {
		return fmt.Errorf("the term is %d, and the last vote was in term %d for %q, want %d and %q (%w)", now, voted,
			cand, term, candidate, errors.Join(err1, err2, err3))
	}
	return nil
}

// A node that forgets its vote can vote a second time in the same term, and then there are two
// leaders.
func TestLog_AnyFlippedBitBesideTheVotesIsRefusedOrHarmless(t *testing.T) {
	dir := t.TempDir()
	l, err := openTestLog(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	fillLog(t, l, 1, 20)
	err = errors.Join(l.Set([]byte("Directory"), []byte("abcdefgh")), vote(l, 4, "n2"), vote(l, 5, "n1"),
		l.DeleteRange(1, 4), l.Close())
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(filepath.Join(dir, "wal-meta.db"))
	if err != nil {
		t.Fatal(err)
	}
	refused := 0
	for range 250 {
		at := dice.N(len(content))
		for content[at] == 0 && at%os.Getpagesize() >= 32 { // most of the file is empty
			at = dice.N(len(content))
		}
		work := testfiles.CopyDir(t, dir)
		storagetest.Flip(t, filepath.Join(work, "wal-meta.db"), int64(at))
		l, err := openTestLog(t, work)
		if errors.Is(err, fs.ErrCorrupt) {
			refused++
			continue
		}
		if err == nil {
			err = errors.Join(wantVote(l, 5, "n1"), wantEntries(l, 5, 20))
		}
		if first, _ := l.FirstIndex(); err != nil || first != 5 {
			t.Fatalf("byte %d changed: the log begins at entry %d, %v", at, first, err)
		}
		if err := errors.Join(vote(l, 6, "n3"), l.Close()); err != nil {
			t.Errorf("byte %d changed, then a vote: %v", at, err)
		}
	}
	if refused < 50 {
		t.Errorf("only %d of 250 changes were detected", refused)
	}
}

// BoltDB would free billions of pages that do not exist.
func TestLog_PagesThatAreLongerThanTheFileAreRefused(t *testing.T) {
	dir := t.TempDir()
	l, err := openTestLog(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	fillLog(t, l, 1, 20)
	if err := errors.Join(vote(l, 4, "n2"), l.Close()); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(dir, "wal-meta.db"))
	if err != nil {
		t.Fatal(err)
	}
	for page := int64(0); page < info.Size()/int64(os.Getpagesize()); page++ {
		work := testfiles.CopyDir(t, dir)
		name := filepath.Join(work, "wal-meta.db")
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		header := content[page*int64(os.Getpagesize()):]
		used := binary.NativeEndian.Uint64(header) == uint64(page)
		header[15] ^= 0x40 // the highest byte of the length, on most machines
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
		l, err := openTestLog(t, work)
		if err == nil {
			err = l.Close()
		}
		if used != errors.Is(err, fs.ErrCorrupt) || !used && err != nil {
			t.Errorf("page %d, in use %t: %v", page, used, err)
		}
	}
}

// After a crash between the two writes, and after an older version of dfs was used, the seal is older
// than the database.
func TestLog_OldSealIsNoDamage(t *testing.T) {
	dir := t.TempDir()
	seal := filepath.Join(dir, "seal")
	l, err := openTestLog(t, dir)
	if err == nil {
		err = vote(l, 4, "n2")
	}
	if err != nil {
		t.Fatal(err)
	}
	old, err := os.ReadFile(seal)
	if err == nil {
		err = errors.Join(vote(l, 5, "n1"), l.Close(), os.WriteFile(seal, old, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if l, err = openTestLog(t, dir); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(wantVote(l, 5, "n1"), l.Close(), os.Remove(seal)); err != nil {
			t.Error(err)
		}
	}
}

// The machine may get a kernel with larger pages, or the disk another machine. If the last transaction were
// not found then, the votes would be taken for lost.
func TestNewestRoot_IsFoundWithAnyPageSize(t *testing.T) {
	for _, size := range []int{os.Getpagesize(), 4 * os.Getpagesize()} {
		path := filepath.Join(t.TempDir(), "db")
		for range 4 {
			db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: size})
			if err != nil {
				t.Fatal(err)
			}
			want := 0
			err = errors.Join(db.Update(func(tx *bbolt.Tx) error { want = tx.ID(); return nil }), db.Close())
			file, openErr := os.Open(path)
			if err := errors.Join(err, openErr); err != nil {
				t.Fatal(err)
			}
			if got, free, err := newestRoot(file); err != nil || got != uint64(want) || len(free) != size {
				t.Errorf("pages of %d bytes: the last transaction is %d, with %d bytes of free pages, %v; want %d", size,
					got, len(free), err, want)
			}
			_ = file.Close() // it was only read
		}
	}
}
