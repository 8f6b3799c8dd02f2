package consensus

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// gaplessStore is a log store that allows no gaps, like the real one. Raft deletes all entries of
// such a store when it installs a snapshot.
type gaplessStore struct{ *raft.InmemStore }

func (gaplessStore) IsMonotonic() bool { return true }

// receivedBy is a transport whose messages have passed a receiver.
type receivedBy struct {
	raft.Transport
	g *receiver
}

func (t receivedBy) Consumer() <-chan raft.RPC { return t.g.out }

func TestSnapshot_OfEntriesThatTheNodeHas_KeepsTheLaterOnes(t *testing.T) {
	g := newReceiver(nil, func() *Raft { return nil }, nil, time.Second)
	g.checkSnapshot = func(*raft.InstallSnapshotRequest) error { return nil }
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = "follower", io.Discard
	store := gaplessStore{raft.NewInmemStore()}
	_, transport := raft.NewInmemTransport("")
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), receivedBy{transport, g})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Shutdown().Error() }()

	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}
	replies := make(chan raft.RPCResponse, 1)
	entries := &raft.AppendEntriesRequest{RPCHeader: header, Term: 1}
	for i := range uint64(3) {
		entries.Entries = append(entries.Entries, &raft.Log{Index: i + 1, Term: 1})
	}
	g.receive(t.Context(), raft.RPC{Command: entries, RespChan: replies})
	<-replies

	install := func(index uint64) (first, last uint64) {
		const emptyList = "\x90" // the state of MockFSM, in MessagePack
		data := strings.NewReader(emptyList)
		g.receive(t.Context(), raft.RPC{Reader: data, RespChan: replies, Command: &raft.InstallSnapshotRequest{
			RPCHeader: header, SnapshotVersion: 1, Term: 1, LastLogIndex: index, LastLogTerm: 1, Size: data.Size(),
			Configuration: raft.EncodeConfiguration(raft.Configuration{})}})
		if got := <-replies; got.Error != nil || !got.Response.(*raft.InstallSnapshotResponse).Success || data.Len() > 0 {
			t.Fatalf("snapshot of %d entries: %+v, %v; %d bytes were not read", index, got.Response, got.Error, data.Len())
		}
		first, _ = store.FirstIndex()
		last, _ = store.LastIndex()
		return first, last
	}
	if first, last := install(2); first != 1 || last != 3 {
		t.Errorf("the log has the entries %d to %d, want 1 to 3", first, last)
	}
	if install(5); r.AppliedIndex() != 5 {
		t.Errorf("a newer snapshot was not installed: entry %d is applied", r.AppliedIndex())
	}
}
