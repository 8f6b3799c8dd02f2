package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/storagetest"
)

const secret = "a secret that must not lie on the disk"

func encryptionConfig(dir string, keys *keyring.Keys) Config {
	return Config{Dir: dir, Keys: keys, Logger: slog.New(slog.DiscardHandler), SegmentBytes: 64 << 10,
		MemtableBytes: 1 << 20, Fail: func(error) {}}
}

// fillStore writes the secret to each part of a store, and closes it.
func fillStore(t *testing.T, c Config) {
	t.Helper()
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for i := range uint64(2000) { // several segments
		entries = append(entries, &raft.Log{Index: i + 1, Term: 1, Data: fmt.Appendf(nil, "%d %s", i+1, secret)})
	}
	o := state.NewOverlay(state.NewMemory())
	for i := range 5000 { // several records of a snapshot
		err = errors.Join(err, o.Set(fmt.Appendf(nil, "k%d %s", i, secret), []byte(secret)))
	}
	err = errors.Join(err, s.Log.SetUint64([]byte("CurrentTerm"), 1), s.Log.StoreLogs(entries),
		s.State.Write(o, Position{Index: 1500, Term: 1}, nil))
	snap, readErr := s.State.Read()
	if err = errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	sink, err := s.Snapshots.Create(1, 1500, 1, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "h:1"}}}, 1,
		&raft.InmemTransport{})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(snap.Dump(sink), sink.Close())
	snap.Close()
	if err := errors.Join(err, s.Log.DeleteRange(1, 1000), s.Close()); err != nil {
		t.Fatal(err)
	}
}

// checkStore checks that a store has everything that fillStore has written, apart from the state,
// which may have to be rebuilt, and closes it.
func checkStore(t *testing.T, c Config) {
	t.Helper()
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	first, firstErr := s.Log.FirstIndex()
	last, lastErr := s.Log.LastIndex()
	if err := errors.Join(firstErr, lastErr); err != nil || first != 1001 || last != 2000 {
		t.Errorf("the log has the entries %d to %d, %v", first, last, err)
	}
	for i := first; i <= last; i++ {
		var entry raft.Log
		if err := s.Log.GetLog(i, &entry); err != nil || string(entry.Data) != fmt.Sprintf("%d %s", i, secret) {
			t.Fatalf("entry %d is %q, %v", i, entry.Data, err)
		}
	}
	r, err := s.Recover()
	if err != nil || !r.HasState || !r.Restore && s.State.Applied() != 1500 {
		t.Errorf("the node starts with %+v, %v", r, err)
	}
	list, err := s.Snapshots.List()
	if err != nil || len(list) != 1 || s.Snapshots.Damaged() {
		t.Fatalf("the snapshots are %v, %v; damaged: %v", list, err, s.Snapshots.Damaged())
	}
	meta, content, err := s.Snapshots.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	dump, err := io.ReadAll(content)
	if err = errors.Join(err, content.Close()); err != nil || int64(len(dump)) != meta.Size || meta.Index != 1500 ||
		len(meta.Configuration.Servers) != 1 {
		t.Errorf("the snapshot is %+v, and has %d bytes, %v", meta, len(dump), err)
	}
	if at, err := VerifyDump(bytes.NewReader(dump)); err != nil || at.Index != 1500 || !bytes.Contains(dump, []byte(secret)) {
		t.Errorf("the snapshot is at %v, %v", at, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// filesWith returns the files below dir that contain a text.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d iofs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// The process may be killed at any step. Until the next start is complete, some files are not
// encrypted yet.
func TestSwitchedOnEncryption_LeavesNothingReadable(t *testing.T) {
	keys, killed := storagetest.NewKeys(), errors.New("killed")
	plain := t.TempDir()
	fillStore(t, encryptionConfig(plain, nil))
	checkStore(t, encryptionConfig(plain, nil))
	if found := filesWith(t, plain, secret); len(found) < 3 {
		t.Fatalf("without encryption, only %v contain the secret", found)
	}
	for _, at := range []string{"log.write", "log.copied", "log.replace", "log.removed", ""} {
		t.Run(at, func(t *testing.T) {
			c := encryptionConfig(testfiles.CopyDir(t, plain), keys)
			c.Faults = func(step string) error {
				if step == at {
					return killed
				}
				return nil
			}
			if at != "" {
				if s, err := Open(c); !errors.Is(err, killed) {
					t.Fatalf("opened %v, %v", s, err)
				}
			}
			c.Faults = nil
			checkStore(t, c)
			if found := filesWith(t, c.Dir, secret); len(found) > 0 {
				t.Errorf("not encrypted: %v", found)
			}
			checkStore(t, c)
		})
	}
}

// Of two snapshots at the same log entry, Raft keeps the one with the later time, here the old one.
func TestSwitchedOnEncryption_WithAClockThatIsBehindNeedsANewSnapshot(t *testing.T) {
	c := encryptionConfig(t.TempDir(), nil)
	fillStore(t, c)
	found, err := filepath.Glob(filepath.Join(c.Dir, snapshotsDir, "*"))
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	old, later := filepath.Base(found[0]), "1-1500-9999999999999"
	meta, err := os.ReadFile(filepath.Join(found[0], "meta.json"))
	err = errors.Join(err, os.WriteFile(filepath.Join(found[0], "meta.json"), bytes.ReplaceAll(meta, []byte(old),
		[]byte(later)), 0o600),
		os.Remove(filepath.Join(found[0], "meta.crc")), os.Rename(found[0], filepath.Join(c.Dir, snapshotsDir, later)))
	if err != nil {
		t.Fatal(err)
	}
	c.Keys = storagetest.NewKeys()
	s, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	if !s.Snapshots.Damaged() {
		t.Error("no new snapshot replaces the one that is not encrypted")
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestEncryptedStore_IsRefusedWithoutItsKeys(t *testing.T) {
	dir := t.TempDir()
	c := encryptionConfig(dir, storagetest.NewKeys())
	fillStore(t, c)
	if found := filesWith(t, dir, secret); len(found) > 0 {
		t.Errorf("not encrypted: %v", found)
	}
	for name, keys := range map[string]*keyring.Keys{"none": nil, "others": storagetest.NewKeys()} {
		if _, err := Open(encryptionConfig(dir, keys)); !errors.Is(err, fs.ErrCorrupt) ||
			!bytes.Contains([]byte(err.Error()), []byte(keyring.Name)) {
			t.Errorf("with the keys %s: %v", name, err)
		}
	}
	checkStore(t, c)
}
