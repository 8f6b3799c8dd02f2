package storage

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func TestOpenDump_ReadsTheStateOfAnotherNode(t *testing.T) {
	m := state.NewMemory()
	init := &command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, InlineMax: 8, SessionTimeout: 9,
		Founders: []fs.NodeInfo{{ID: "n1", Addr: "h:1"}}}
	if reply, err := state.Apply(m, 1, init); err != nil || reply.Err != fs.CodeOK {
		t.Fatal(reply, err)
	}
	var dump bytes.Buffer
	if err := WriteDump(&dump, m, Position{Index: 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	s, err := OpenDump(t.TempDir(), bytes.NewReader(dump.Bytes()), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	snap, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	if root, err := snap.Getattr(fs.RootIno); err != nil || !root.IsDir() || snap.Index != 1 {
		t.Errorf("the root is %+v, %v, at index %d", root, err, snap.Index)
	}
	snap.Close()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	cut := dump.Bytes()[:dump.Len()-1]
	if _, err := OpenDump(t.TempDir(), bytes.NewReader(cut), slog.New(slog.DiscardHandler)); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("an incomplete dump: %v, want %v", err, fs.ErrCorrupt)
	}
}
