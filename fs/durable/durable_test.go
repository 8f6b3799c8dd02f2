package durable

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"dfs/fs"
)

func TestWriteFile_ReplacesTheContentAndTheMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path+".tmp", []byte("left over from an interrupted call"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		text string
		mode os.FileMode
	}{{"one", 0o644}, {"", 0o600}} {
		if err := WriteFile(path, []byte(c.text), c.mode); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(path)
		info, statErr := os.Stat(path)
		if err := errors.Join(err, statErr); err != nil {
			t.Fatal(err)
		}
		if string(got) != c.text || info.Mode() != c.mode {
			t.Errorf("the file has %q and mode %v, not %q and %v", got, info.Mode(), c.text, c.mode)
		}
	}
	if _, err := os.Stat(path + ".tmp"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the temporary file remains: %v", err)
	}
}

func TestWriteTemp_LeavesTheFileAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := WriteTemp(path, []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "old" {
		t.Errorf("the file has %q, %v", got, err)
	}
}

func TestLock_ExcludesOthersUntilItIsClosed(t *testing.T) {
	dir := t.TempDir()
	for _, path := range []string{dir, filepath.Join(dir, "LOCK")} {
		f, err := Lock(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Lock(path); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("%s was locked twice: %v", path, err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		again, err := Lock(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := again.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestUnlock_ReleasesTheLockAlthoughAChildHasItsFile(t *testing.T) {
	dir := t.TempDir()
	f, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := syscall.Dup(int(f.Fd())) // like the copy that fork makes
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(inherited)
	if err := Unlock(f); err != nil {
		t.Fatal(err)
	}
	again, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := Unlock(again); err != nil {
		t.Fatal(err)
	}
}
