package consensus

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/test/must"
)

// layer is plain TCP as a raft.StreamLayer.
type layer struct{ net.Listener }

func (l layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(address), timeout)
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

func TestTransport_RefusesWhatIsMeantForAnotherNode(t *testing.T) {
	ln := listen(t)
	b := NewTransport(layer{ln}, nil)
	b.ServeAs("b")
	a := NewTransport(layer{listen(t)}, nil)
	defer func() {
		if err := errors.Join(a.Close(), b.Close()); err != nil {
			t.Error(err)
		}
	}()
	go func() {
		for rpc := range b.Consumer() {
			rpc.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
		}
	}()
	at := raft.ServerAddress(ln.Addr().String())
	var resp raft.RequestVoteResponse
	if err := a.RequestVote("b", a.AddressOf("b", at), &raft.RequestVoteRequest{}, &resp); err != nil || !resp.Granted {
		t.Errorf("meant for b: %+v %v", resp, err)
	}
	resp = raft.RequestVoteResponse{}
	if err := a.RequestVote("c", a.AddressOf("c", at), &raft.RequestVoteRequest{}, &resp); err == nil || resp.Granted {
		t.Errorf("meant for c: %+v %v", resp, err)
	}
	if b.IsFormerMember() {
		t.Error("b takes c for itself")
	}
	resp = raft.RequestVoteResponse{}
	if err := a.RequestVote("b#lost", a.AddressOf("b#lost", at), &raft.RequestVoteRequest{}, &resp); err == nil ||
		resp.Granted || !b.IsFormerMember() {
		t.Errorf("meant for b with the directory that it had: %+v %v, former member %v", resp, err, b.IsFormerMember())
	}
	if err := a.RequestVote("b", at, &raft.RequestVoteRequest{}, &resp); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("meant for nobody: %v", err)
	}
}

// Raft waits for its messages when it is shut down: closing the transport must end them, whatever the peer does.
func TestTransport_CloseEndsMessagesUnderWay(t *testing.T) {
	deaf := listen(t) // accepts, and never answers
	defer func() { _ = deaf.Close() }()
	a := NewTransport(layer{listen(t)}, nil)
	done := make(chan error, 2)
	at := a.AddressOf("deaf", raft.ServerAddress(deaf.Addr().String()))
	go func() { done <- a.RequestVote("deaf", at, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}) }()
	go func() {
		snapshot := io.MultiReader(bytes.NewReader(make([]byte, 1<<20)))
		done <- a.InstallSnapshot("deaf", at, &raft.InstallSnapshotRequest{Size: 1 << 20},
			&raft.InstallSnapshotResponse{}, snapshot)
	}()
	must.Happen(t, waitMax, "both are under way", func() bool {
		a.layer.mu.Lock()
		defer a.layer.mu.Unlock()
		return len(a.layer.conns) == 2
	})
	began := time.Now()
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	for range 2 {
		if err := <-done; err == nil {
			t.Error("answered by nobody")
		}
	}
	if d := time.Since(began); d > TransportTimeout/2 {
		t.Errorf("they ended after %v", d)
	}
	if _, err := a.layer.Dial(at, time.Second); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a connection after the close: %v", err)
	}
	if c, err := net.Dial("tcp", string(a.LocalAddr())); err == nil {
		_ = c.Close()
		t.Error("the port is still open")
	}
}
