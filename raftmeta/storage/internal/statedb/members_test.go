package statedb

import (
	"errors"
	"testing"

	"dfs/raftmeta/state"
)

// Badger returns older members if the block with the newest ones is damaged.
func TestStateDB_WithOlderMembersIsRebuilt(t *testing.T) {
	dir, a, b := t.TempDir(), &Members{1, []byte("a")}, &Members{4, []byte("b")}
	s, _ := openTestDB(t, dir)
	if err := s.Write(state.NewOverlay(state.NewMemory()), Position{Index: 8, Term: 1}, b); err != nil {
		t.Fatal(err)
	}
	txn := s.live.db.NewTransactionAt(8, true)
	if err := errors.Join(txn.Set([]byte(keyMembers), a.encode()), txn.CommitAt(8, nil), s.Close()); err != nil {
		t.Fatal(err)
	}
	s, fresh := openTestDB(t, dir)
	defer func() { _ = s.Close() }()
	if at, members := s.LastWrite(); !fresh || at.Index != 0 || members != nil {
		t.Errorf("the state is used, up to entry %d and with the members %+v", at.Index, members)
	}
}
