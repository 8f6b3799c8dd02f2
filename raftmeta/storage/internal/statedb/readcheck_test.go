package statedb

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/storagetest"
	"dfs/test/must"
)

func overwrite(t *testing.T, path string, at int64, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(data, at)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestStateDB_ReadThatMeetsADamagedBlockFails(t *testing.T) {
	key := func(i int) []byte { return fmt.Appendf(nil, "k%06d", i) }
	// Each read goes through all keys, and returns the first error, or a wrong result.
	reads := map[string]func(*StateDB, *ReadView) error{
		"get": func(_ *StateDB, s *ReadView) error {
			for i := range damageKeys {
				if value, err := s.reader.Get(key(i)); err != nil || value == nil {
					return fmt.Errorf("key %d is missing: %w", i, err)
				}
			}
			return nil
		},
		"scan": func(_ *StateDB, s *ReadView) error {
			for i := 0; i < damageKeys; i += 5 {
				found := 0
				if err := s.reader.Scan(key(i), key(i+5), func(_, _ []byte) bool { found++; return true }); err != nil ||
					found != 5 {
					return fmt.Errorf("%d keys from %d on: %w", found, i, err)
				}
			}
			return nil
		},
		"scan that ends before the damage": func(_ *StateDB, s *ReadView) error { // but Badger reads ahead
			for i := range damageKeys {
				found := 0
				if err := s.reader.Scan(key(i), key(i+1), func(_, _ []byte) bool { found++; return true }); err != nil ||
					found != 1 {
					return fmt.Errorf("%d keys from %d on: %w", found, i, err)
				}
			}
			return nil
		},
		"scan that ends early": func(_ *StateDB, s *ReadView) error {
			for i := range damageKeys {
				var first []byte
				if err := s.reader.Scan(key(i), []byte("l"), func(k, _ []byte) bool {
					first = bytes.Clone(k)
					return false
				}); err != nil || !bytes.Equal(first, key(i)) {
					return fmt.Errorf("key %q instead of %d: %w", first, i, err)
				}
			}
			return nil
		},
		"write": func(db *StateDB, _ *ReadView) error {
			o := state.NewOverlay(state.NewMemory())
			for i := range damageKeys {
				if err := o.Delete(key(i)); err != nil {
					return err
				}
			}
			return db.Write(o, Position{Index: 6, Term: 1}, nil)
		},
	}
	// Damage of a whole page includes the end of a block, with its lengths.
	for name, damage := range map[string]func(table string){
		"a flipped bit":    func(table string) { storagetest.Flip(t, table, inABlock) },
		"a page of zeros":  func(table string) { overwrite(t, table, inABlock, make([]byte, 4096)) },
		"a page of ones":   func(table string) { overwrite(t, table, inABlock, bytes.Repeat([]byte{0xff}, 4096)) },
		"a page of length": func(table string) { overwrite(t, table, inABlock, bytes.Repeat([]byte{0, 0, 0, 9}, 1024)) },
	} {
		for way, read := range reads {
			t.Run(name+", "+way, func(t *testing.T) {
				s, table, failure := openWithTable(t)
				damage(table)
				view, err := s.Read()
				if err != nil {
					t.Fatal(err)
				}
				if err := read(s, view); !errors.Is(err, fs.ErrCorrupt) {
					t.Errorf("got %v, want %v", err, fs.ErrCorrupt)
				}
				view.Close()
				checkMarkedDamaged(t, s, *failure)
			})
		}
	}
}

// Reading a mapped file beyond its end causes the same memory fault as a bad sector.
func TestStateDB_ReadThatMeetsABadSectorFails(t *testing.T) {
	for way, read := range map[string]func(*ReadView) error{
		"get": func(v *ReadView) error { _, err := v.reader.Get([]byte("k000100")); return err },
		"scan": func(v *ReadView) error {
			return v.reader.Scan([]byte("k"), []byte("l"), func(_, _ []byte) bool { return true })
		},
	} {
		t.Run(way, func(t *testing.T) {
			s, table, failure := openWithTable(t)
			view, content := must.Get(s.Read()), must.Get(os.ReadFile(table))
			must.Do(os.Truncate(table, 4096))
			if err := read(view); !errors.Is(err, fs.ErrCorrupt) {
				t.Error(err)
			}
			overwrite(t, table, 0, content)
			view.Close()
			checkMarkedDamaged(t, s, *failure)
		})
	}
}
