package state_test

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
)

// Older nodes apply the same commands, and must get the same state.
func TestTrashShares_HaveOnlyTheNamesFromTheirLevelOn(t *testing.T) {
	for level, want := range map[uint64][]state.TrashShare{
		record.LevelTrashShares - 1: nil,
		record.LevelTrashShares:     {{UID: 7, Names: 1}},
	} {
		c := trashAtLevel(t, level)
		c.file(2, "f")
		c.ok(&fs.Setattr{Ino: 2, Set: fs.SetUID, UID: 7}, &fs.Unlink{Parent: 1, Name: "f"})
		c.reapAll(2)
		names := must.Get(state.TrashedNamesOf(c.view(), 7, state.TrashedName{}, 9))
		if got := must.Get(state.TrashShares(c.view())); !slices.Equal(got, want) || len(names) != len(want) {
			t.Errorf("level %d: the shares are %v, with the names %v", level, got, names)
		}
		if c.purgeOldest(true); must.Get(state.TrashShares(c.view())) != nil {
			t.Errorf("level %d: an empty trash has a share", level)
		}
	}
}

func TestCheck_FindsAWrongShareOfTheTrash(t *testing.T) {
	c := trashAtLevel(t, record.LevelTrashShares)
	c.file(2, "f")
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetUID, UID: 7}, &fs.Unlink{Parent: 1, Name: "f"})
	name, share := must.Get(c.view().TrashedNames(state.TrashedName{}, 1))[0], record.ShareOf(7)
	for key, value := range map[string]record.Value{
		string(record.ShareKey(share)):                          &record.Share{Names: 1, Bytes: 1},
		string(record.OwnedKey(share, name.Due, name.Cookie)):   &record.TrashDir{Dir: 2},
		string(record.OwnedKey(share+1, name.Due, name.Cookie)): &record.TrashDir{Dir: 1},
	} {
		kv := state.NewOverlay(c.kv)
		must.Succeed(t, state.Check(kv), kv.Set([]byte(key), record.Encode(value)))
		if state.Check(kv) == nil {
			t.Errorf("key %x may have the value %+v", key, value)
		}
	}
}
