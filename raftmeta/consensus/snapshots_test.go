package consensus

import (
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// receivedBy is a transport whose messages have passed a receiver.
type receivedBy struct {
	raft.Transport
	g *receiver
}

func (t receivedBy) Consumer() <-chan raft.RPC { return t.g.out }

// follower is a single Raft node. The test plays the leader, and sends it messages through a receiver.
type follower struct {
	*Raft
	t   *testing.T
	g   *receiver
	log *raft.InmemStore
}

func newFollower(t *testing.T) *follower {
	f := &follower{t: t, log: raft.NewInmemStore()}
	f.g = loneReceiver(func() *Raft { return f.Raft }, nil, time.Second)
	f.g.log = f.log
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = "follower", io.Discard
	_, transport := raft.NewInmemTransport("")
	snapshots := raft.NewInmemSnapshotStore()
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, LogStore{f.log, snapshots}, f.log, snapshots, receivedBy{transport, f.g})
	if err != nil {
		t.Fatal(err)
	}
	f.Raft = NewRaft(r)
	t.Cleanup(func() { _ = f.Shutdown().Error() })
	return f
}

var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}

// mustAppend sends the entries after prev up to last. All entries, and the leader, have one term.
func (f *follower) mustAppend(term, prev, last, commit uint64) {
	f.t.Helper()
	m := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: term, PrevLogEntry: prev, LeaderCommitIndex: commit}
	if prev > 0 {
		m.PrevLogTerm = term
	}
	for i := prev + 1; i <= last; i++ {
		m.Entries = append(m.Entries, &raft.Log{Index: i, Term: term})
	}
	replies := make(chan raft.RPCResponse, 1)
	f.g.receive(f.t.Context(), raft.RPC{Command: m, RespChan: replies})
	if got := <-replies; got.Error != nil || !got.Response.(*raft.AppendEntriesResponse).Success {
		f.t.Fatalf("the entries after %d up to %d: %+v, %v", prev, last, got.Response, got.Error)
	}
}

func (f *follower) mustInstall(term, index uint64) {
	f.t.Helper()
	const emptyList = "\x90" // the state of MockFSM, in MessagePack
	data, replies := strings.NewReader(emptyList), make(chan raft.RPCResponse, 1)
	f.g.receive(f.t.Context(), raft.RPC{Reader: data, RespChan: replies, Command: &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term, Size: data.Size(),
		Configuration: raft.EncodeConfiguration(raft.Configuration{})}})
	if got := <-replies; got.Error != nil || !got.Response.(*raft.InstallSnapshotResponse).Success || data.Len() > 0 {
		f.t.Fatalf("snapshot of %d entries: %+v, %v; %d bytes were not read", index, got.Response, got.Error, data.Len())
	}
}

func (f *follower) has(first, last, applied uint64) {
	f.t.Helper()
	from, _ := f.log.FirstIndex()
	to, _ := f.log.LastIndex()
	if from != first || to != last || f.AppliedIndex() != applied {
		f.t.Fatalf("the log has the entries %d to %d, and %d is applied; want %d to %d, and %d",
			from, to, f.AppliedIndex(), first, last, applied)
	}
}

func TestSnapshot_OfEntriesThatTheNodeHas_KeepsTheLog(t *testing.T) {
	f := newFollower(t)
	f.mustAppend(1, 0, 3, 0)
	f.mustInstall(1, 2)
	f.has(1, 3, 0)
	f.mustInstall(1, 5)
	f.has(0, 0, 5)
}

// The leader repeats a message whose reply was lost.
func TestSnapshot_StandsForItsEntriesInLaterMessages(t *testing.T) {
	f := newFollower(t)
	f.mustInstall(1, 5)
	f.mustAppend(1, 5, 6, 5)
	f.mustAppend(1, 5, 7, 6)
	f.has(6, 7, 6)
	f.mustAppend(1, 2, 4, 6)
	f.mustAppend(1, 0, 8, 8)
	f.has(6, 8, 8)
	f.mustInstall(1, 3)
	f.mustAppend(1, 3, 9, 9)
	f.has(6, 9, 9)
}

// The follower has led in term 1, and has logged entries that nobody else got.
func TestSnapshot_ReplacesUncommittedEntries(t *testing.T) {
	for name, last := range map[string]uint64{"before its end": 4, "up to its end": 5, "past its end": 9} {
		t.Run(name, func(t *testing.T) {
			f := newFollower(t)
			f.mustAppend(1, 0, last, 0)
			f.mustInstall(2, 5)
			f.mustAppend(2, 5, 5, 7)
			if f.AppliedIndex() != 5 {
				t.Fatalf("entry %d of the old term is applied", f.AppliedIndex())
			}
			f.mustAppend(2, 5, 7, 7)
			f.has(6, 7, 7)
		})
	}
}

// A message that was delayed on an old connection arrives while a snapshot is being installed.
func TestLateEntries_DuringASnapshotAreNotStored(t *testing.T) {
	f := newFollower(t)
	f.mustInstall(1, 5)
	data, send := io.Pipe()
	messages, replies := make(chan raft.RPC, 2), make(chan raft.RPCResponse, 2)
	messages <- raft.RPC{Reader: data, RespChan: replies, Command: &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: 1, Term: 1, LastLogIndex: 20, LastLogTerm: 1, Size: 1,
		Configuration: raft.EncodeConfiguration(raft.Configuration{})}}
	messages <- raft.RPC{RespChan: replies, Command: &raft.AppendEntriesRequest{
		RPCHeader: leaderHeader, Term: 1, PrevLogEntry: 5, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 6, Term: 1}}}}
	go f.g.run(t.Context(), messages)
	if _, err := send.Write([]byte("\x90")); err != nil {
		t.Fatal(err)
	}
	for range 1000 { // a receiver that does not wait takes the next message now
		runtime.Gosched()
	}
	send.Close()
	<-replies
	<-replies
	if last, err := f.log.LastIndex(); err != nil || last != 0 {
		t.Errorf("after a snapshot of 20 entries, the log ends at %d, %v", last, err)
	}
}
