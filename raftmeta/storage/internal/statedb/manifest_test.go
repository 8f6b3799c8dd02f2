package statedb

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// Badger takes a manifest that has lost its end for complete, and deletes the tables that it lacks.
func TestManifestCutShort_LeavesAWholeStateOrNone(t *testing.T) {
	const keys = 1500 // three memtables
	all := state.NewMemory()
	for i := 1; i <= keys; i++ {
		must.Do(all.Set(fmt.Appendf(nil, "k%06d", i), make([]byte, 2000)))
	}
	for name, fill := range map[string]func(*testing.T, *StateDB){
		"single entries": func(t *testing.T, s *StateDB) { numbered(t, s, 1, keys) },
		"an entry in several batches": func(t *testing.T, s *StateDB) {
			o := state.NewOverlay(state.NewMemory())
			must.Do(all.Scan([]byte("k"), []byte("l"), func(key, value []byte) bool { return o.Set(key, value) == nil }))
			must.Succeed(t, s.Write(o, Position{Index: keys, Term: 1}, nil))
		},
		"a restored snapshot": func(t *testing.T, s *StateDB) {
			must.Succeed(t, must.Get(s.Load(dumpOf(t, all, Position{Index: keys, Term: 1}))).Install())
		},
		"a compacted state": func(t *testing.T, s *StateDB) {
			numbered(t, s, 1, keys)
			must.Succeed(t, s.Compact(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := openTestDB(t, t.TempDir())
			fill(t, s)
			crashed := powerCut(t, s)
			must.Succeed(t, s.Close())
			for _, dir := range []string{crashed, s.dir} {
				checkEachCut(t, dir, filepath.Join(s.DatabaseName(), badger.ManifestFilename))
			}
		})
	}
}

// checkEachCut opens copies of dir, in which the manifest ends before each of its records. Each state must
// have one key for each applied entry.
func checkEachCut(t *testing.T, dir, manifest string) {
	const fileHead, recordHead = 8, 8
	content := must.Get(os.ReadFile(filepath.Join(dir, manifest)))
	for end := fileHead; end < len(content); end += recordHead + int(binary.BigEndian.Uint32(content[end:])) {
		cut := testfiles.CopyDir(t, dir)
		must.Do(os.Truncate(filepath.Join(cut, manifest), int64(end)))
		s, _ := openTestDB(t, cut)
		view := must.Get(s.Read())
		if seen := checksumOf(t, view); seen != view.StateChecksum || seen.Keys != view.Index {
			t.Errorf("with %d of %d bytes, the state has %d keys after entry %d", end, len(content), seen.Keys, view.Index)
		}
		if last := s.live.tablesEnd(); last > view.Index+1 { // fill writes one entry ahead
			t.Errorf("with %d of %d bytes, the state after entry %d has a part of entry %d", end, len(content), view.Index, last)
		}
		view.Close()
		must.Succeed(t, s.Close())
	}
}
