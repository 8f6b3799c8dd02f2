package storage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/fs/durable"
	"dfs/raftmeta/storage/internal/raftlog"
)

// asideFile exists while SetAside moves the metadata. It contains the name of the directory to
// which.
const asideFile = "aside"

const (
	asidePrefix   = "before-"   // of the directories with old metadata
	discardPrefix = "discarded" // of the directory with metadata that is being deleted
)

// RecoveredFile is written by package raftmeta on nodes without metadata, and says which metadata they
// follow. SetAside moves it, and Discard leaves it.
const RecoveredFile = "recovered"

// HasAside reports whether dir contains metadata that SetAside has moved.
func HasAside(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), asidePrefix) }), err
}

// SetAside moves all metadata in dir to a new directory below dir, and returns its path. So the
// next Open finds no metadata. If the process is killed in between, Open completes the move. The
// metadata must not be open. Nothing deletes what was set aside.
func SetAside(dir string) (string, error) {
	return moveTo(dir, asideName())
}

// SetFollowedAside is SetAside for a node without metadata, which may be running. It moves only
// RecoveredFile.
func SetFollowedAside(dir string) (string, error) {
	to := filepath.Join(dir, asideName())
	if err := errors.Join(os.MkdirAll(to, 0o700), durable.SyncDir(dir)); err != nil {
		return "", err
	}
	return to, durable.Rename(filepath.Join(dir, RecoveredFile), filepath.Join(to, RecoveredFile))
}

func asideName() string { return asidePrefix + time.Now().UTC().Format("2006-01-02T15-04-05.000") }

// Discard deletes all metadata in dir, which must not be open. If the process is killed in between,
// Open completes it.
func Discard(dir string) error {
	if err := removeDiscarded(dir); err != nil {
		return err
	}
	if _, err := moveTo(dir, discardPrefix); err != nil {
		return err
	}
	return removeDiscarded(dir)
}

func removeDiscarded(dir string) error { return os.RemoveAll(filepath.Join(dir, discardPrefix)) }

// moveTo moves all metadata in dir to a directory below it.
func moveTo(dir, to string) (string, error) {
	if err := durable.WriteFile(filepath.Join(dir, asideFile), []byte(to), 0o600); err != nil {
		return "", err
	}
	return filepath.Join(dir, to), finishSetAside(dir)
}

// finishSetAside completes a move that SetAside has begun, if there is one.
func finishSetAside(dir string) error {
	name, err := os.ReadFile(filepath.Join(dir, asideFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	to := filepath.Join(dir, filepath.Base(strings.TrimSpace(string(name))))
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	parts := []string{logDir, logDir + raftlog.NextSuffix, stateDir, snapshotsDir}
	if filepath.Base(to) != discardPrefix {
		parts = append(parts, RecoveredFile)
	}
	for _, part := range parts {
		if err := os.Rename(filepath.Join(dir, part), filepath.Join(to, part)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := errors.Join(durable.SyncDir(to), durable.SyncDir(dir)); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, asideFile)); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}
