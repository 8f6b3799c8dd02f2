package storage

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
)

// membersAt returns what a log entry contains that makes one server the only member.
func membersAt(index uint64, server string) *Members {
	return &Members{Index: index, Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(server), Address: "a:1"}}})}
}

// Raft must begin where the state ends, with the members of that time. If the state does not know them,
// because an older version of dfs has written it, Raft must begin at the snapshot.
func TestRecover_BeginsAtTheStateIfThatKnowsTheMembers(t *testing.T) {
	dir := t.TempDir()
	open := func() *Store {
		t.Helper()
		s, err := Open(Config{Dir: dir, Logger: slog.New(slog.DiscardHandler), Fail: func(err error) {
			t.Error(err)
		}, MemtableBytes: 1 << 20, SegmentBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := open()
	if err := s.Log.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	index := uint64(0)
	write := func(members *Members) {
		t.Helper()
		index++
		err := s.Log.StoreLog(&raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: []byte("x")})
		o := state.NewOverlay(state.NewMemory())
		if err == nil {
			err = o.Set(ondisk.BE64(index), []byte("value"))
		}
		if err == nil {
			err = s.State.Write(o, Position{Index: index, Term: 1}, members)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	reopened := func(what string, begin uint64, members *Members) {
		t.Helper()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open()
		r, err := s.Recover()
		if err != nil {
			t.Fatal(err)
		}
		if r.Begin != begin || (r.Members == nil) != (members == nil) || members != nil &&
			(r.Members.Index != members.Index || !bytes.Equal(r.Members.Configuration, members.Configuration)) {
			t.Errorf("%s: Raft begins after entry %d with members %+v, want %d and %+v", what, r.Begin, r.Members, begin, members)
		}
		first, err := r.Snapshots.List()
		if err != nil || begin > 0 && (len(first) != 1 || first[0].Index != begin || first[0].Term != 1) {
			t.Errorf("%s: Raft sees the snapshots %+v, %v", what, first, err)
		}
		if later, err := r.Snapshots.List(); err != nil || len(later) != 0 {
			t.Errorf("%s: later Raft sees the snapshots %+v, %v", what, later, err)
		}
	}
	a, b := membersAt(1, "a"), membersAt(4, "b")
	write(nil)
	reopened("unknown members", 0, nil)
	write(a)
	write(a)
	reopened("known members", 3, a)
	write(b)
	write(b)
	reopened("new members", 5, b)
	if err := s.State.Compact(t.Context()); err != nil {
		t.Fatal(err)
	}
	reopened("after a compaction", 5, b)
	write(nil)
	reopened("after an older version of dfs", 0, nil)
	write(a)
	reopened("known again", 7, a)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
