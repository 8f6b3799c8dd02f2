package statedb

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/fs"
)

func TestRemove_KilledInTheMiddleLeavesNothingThatIsTrusted(t *testing.T) {
	dir, killed := t.TempDir(), errors.New("killed")
	state := filepath.Join(dir, "state")
	s, _ := openTestDB(t, state)
	put(t, s, 1, "key", "value")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"db-1/MANIFEST", "CURRENT"} {
		if _, err := os.Stat(filepath.Join(state, name)); err != nil {
			t.Fatal(err)
		}
	}
	kill := fs.Faults(func(step string) error { return killed })
	for range 2 { // the second time, CURRENT does not exist any more
		if err := Remove(state, kill); !errors.Is(err, killed) {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(state, "db-1/MANIFEST")); err != nil {
		t.Fatalf("the database was deleted before the failpoint: %v", err)
	}
	s, fresh := openTestDB(t, state)
	if !fresh || s.Applied() != 0 {
		t.Errorf("the rest of a deleted state is used, with index %d", s.Applied())
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := Remove(state, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(state); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the state was not deleted: %v", err)
	}
}
