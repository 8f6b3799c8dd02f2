package storage

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"dfs/fs/durable"
	"dfs/raftmeta/storage/internal/raftlog"
	"dfs/raftmeta/storage/internal/storagetest"
)

// The process may be killed before each of the renames. The next Open must find no metadata, and all of
// the old one must be in its new place.
func TestSetAside_IsCompletedAfterACrash(t *testing.T) {
	parts := []string{logDir, logDir + raftlog.NextSuffix, stateDir, snapshotsDir}
	for moved := range len(parts) + 1 {
		dir := t.TempDir()
		for _, part := range parts {
			if err := errors.Join(os.Mkdir(filepath.Join(dir, part), 0o700), os.WriteFile(filepath.Join(dir, part, "f"),
				[]byte(part), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		const to = "before-now"
		if err := errors.Join(durable.WriteFile(filepath.Join(dir, asideFile), []byte(to), 0o600),
			os.Mkdir(filepath.Join(dir, to), 0o700)); err != nil {
			t.Fatal(err)
		}
		for _, part := range parts[:moved] {
			if err := os.Rename(filepath.Join(dir, part), filepath.Join(dir, to, part)); err != nil {
				t.Fatal(err)
			}
		}
		store, err := Open(Config{Dir: dir, Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys,
			Fail: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatalf("%d parts were moved: %v", moved, err)
		}
		if r, err := store.Recover(); err != nil || r.HasState {
			t.Errorf("%d parts were moved: the node starts with %+v, %v", moved, r, err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
		if has, err := HasAside(dir); err != nil || !has {
			t.Errorf("%d parts were moved: there is old metadata: %v, %v", moved, has, err)
		}
		for _, part := range parts {
			if got, err := os.ReadFile(filepath.Join(dir, to, part, "f")); err != nil || string(got) != part {
				t.Errorf("%d parts were moved: the old %s is %q, %v", moved, part, got, err)
			}
		}
	}
}

// The process may be killed at each step of Discard. The next Open must find no metadata, and delete the old
// one. What the node follows without metadata stays known.
func TestDiscard_IsCompletedAfterACrash(t *testing.T) {
	parts := []string{logDir, logDir + raftlog.NextSuffix, stateDir, snapshotsDir}
	for moved := range len(parts) + 2 {
		dir := t.TempDir()
		for _, part := range parts {
			if err := errors.Join(os.Mkdir(filepath.Join(dir, part), 0o700), os.WriteFile(filepath.Join(dir, part, "f"),
				nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		recovered := filepath.Join(dir, RecoveredFile)
		if err := os.WriteFile(recovered, []byte("7\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if moved > len(parts) {
			if err := Discard(dir); err != nil {
				t.Fatal(err)
			}
		} else if err := errors.Join(durable.WriteFile(filepath.Join(dir, asideFile), []byte(discardPrefix), 0o600),
			os.Mkdir(filepath.Join(dir, discardPrefix), 0o700)); err != nil {
			t.Fatal(err)
		}
		for _, part := range parts[:moved%(len(parts)+1)] {
			if err := os.Rename(filepath.Join(dir, part), filepath.Join(dir, discardPrefix, part)); err != nil {
				t.Fatal(err)
			}
		}
		store, err := Open(Config{Dir: dir, Logger: slog.New(slog.DiscardHandler), Keys: storagetest.Keys,
			Fail: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatalf("%d parts were moved: %v", moved, err)
		}
		if r, err := store.Recover(); err != nil || r.HasState {
			t.Errorf("%d parts were moved: the node starts with %+v, %v", moved, r, err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(dir, discardPrefix)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%d parts were moved: the old metadata is still there: %v", moved, err)
		}
		if text, err := os.ReadFile(recovered); err != nil || string(text) != "7\n" {
			t.Errorf("%d parts were moved: the file %s has %q, %v", moved, RecoveredFile, text, err)
		}
		if has, err := HasAside(dir); err != nil || has {
			t.Errorf("%d parts were moved: there is metadata that was set aside: %v, %v", moved, has, err)
		}
	}
}
