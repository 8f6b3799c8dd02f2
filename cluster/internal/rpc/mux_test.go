package rpc

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestMux_ClosesInvalidConnectionsAndLogsWhy(t *testing.T) {
	for name, c := range map[string]struct{ sent, reason string }{
		"HTTP":             {"GET / HTTP/1.1\r\n\r\n", "does not speak the dfs protocol"},
		"cut off":          {"\xdfdf", "cut off after 3 bytes"},
		"newer version":    {"\xdfdfs\x09\x01", "version 9 of the protocol, this build 1"},
		"unknown protocol": {"\xdfdfs\x01\x77", "asks for protocol 119"},
	} {
		t.Run(name, func(t *testing.T) {
			log := &clustertest.LogBuffer{}
			tr := listen(t, Config{Log: log.Logger()})
			conn := clustertest.RawDial(t, tr.Addr())
			if _, err := io.WriteString(conn, c.sent); err != nil {
				t.Fatal(err)
			}
			if err := conn.(*net.TCPConn).CloseWrite(); err != nil && !errors.Is(err, syscall.ENOTCONN) {
				t.Fatal(err) // ENOTCONN: the other side has already closed the connection
			}
			clustertest.AwaitClose(t, conn, preambleTimeout-time.Second)
			must.Happen(t, time.Minute, c.reason, func() bool { return log.Contains(c.reason) })
		})
	}
}

func TestMux_ClosesSlowHandshakesAtTheDeadline(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	tr := listen(t, Config{})
	conn := clustertest.RawDial(t, tr.Addr())
	stop := make(chan struct{})
	defer close(stop)
	go func() { // one byte per second
		for _, b := range []byte("\xdfdfs\x01\x01") {
			if _, err := conn.Write([]byte{b}); err != nil {
				return
			}
			select {
			case <-stop:
				return
			case <-time.After(time.Second):
			}
		}
	}()
	start := time.Now()
	clustertest.AwaitClose(t, conn, 2*preambleTimeout)
	if took := time.Since(start); took < preambleTimeout/2 {
		t.Errorf("the connection was closed after only %v", took)
	}
}

func TestMux_LimitsPendingConnectionsAndRecovers(t *testing.T) {
	tier.Timing.Test(t)
	log := &clustertest.LogBuffer{}
	tr := listen(t, Config{Log: log.Logger()})
	serveHealth(t, tr)
	var idle []net.Conn
	for range pendingMax {
		idle = append(idle, clustertest.RawDial(t, tr.Addr()))
	}
	must.Happen(t, time.Second, "all connections are pending", func() bool {
		tr.mux.mu.Lock()
		defer tr.mux.mu.Unlock()
		return len(tr.mux.pending) == pendingMax
	})
	clustertest.AwaitClose(t, clustertest.RawDial(t, tr.Addr()), time.Second)
	if !log.Contains("too many") {
		t.Error("the log does not say why the last connection was closed")
	}
	for _, c := range idle {
		endpoint.Drop(c)
	}
	d := dialer(t, DialerConfig{})
	must.Happen(t, 5*time.Second, "a call succeeds", func() bool {
		return checkHealth(clustertest.Context(t, time.Second), t, d, tr.Addr()) == nil
	})
}

func TestMux_CloseEndsPendingConnections(t *testing.T) {
	tier.Timing.Test(t)
	tr := listen(t, Config{})
	conn := clustertest.RawDial(t, tr.Addr())
	must.Happen(t, time.Second, "the connection is pending", func() bool {
		tr.mux.mu.Lock()
		defer tr.mux.mu.Unlock()
		return len(tr.mux.pending) == 1
	})
	start := time.Now()
	if err := tr.Close(); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(start); took > time.Second {
		t.Errorf("Close took %v", took)
	}
	clustertest.AwaitClose(t, conn, time.Second)
	if _, err := tr.GRPCListener().Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}

func TestMux_ClosingOneProtocolKeepsTheOther(t *testing.T) {
	tr := listen(t, Config{})
	serveHealth(t, tr)
	if err := RaftLayer[string](tr).Close(); err != nil {
		t.Fatal(err)
	}
	d := dialer(t, DialerConfig{})
	if _, err := d.dial(t.Context(), ProtocolRaft, tr.Addr()); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("raft: %v", err)
	}
	if err := checkHealth(clustertest.Context(t, 5*time.Second), t, d, tr.Addr()); err != nil {
		t.Errorf("grpc: %v", err)
	}
}

func TestMux_ClosesConnectionsThatNobodyAccepts(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	tr := listen(t, Config{})
	d := dialer(t, DialerConfig{})
	var conns []net.Conn
	for range backlogMax {
		c, err := d.dial(t.Context(), ProtocolRaft, tr.Addr())
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	// The dialler gets its reply shortly before the connection is queued. Wait, so that the next
	// connection is the last one.
	queue := tr.mux.routes[ProtocolRaft].conns
	must.Happen(t, 2*time.Second, "all of them wait to be accepted", func() bool { return len(queue) == backlogMax })
	c, err := d.dial(t.Context(), ProtocolRaft, tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	// A busy machine may take long. The test only checks that the connections are closed at all.
	const limit = preambleTimeout + 20*time.Second
	clustertest.AwaitClose(t, c, limit)
	if err := RaftLayer[string](tr).Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range conns { // closing the listener closes the connections in its queue
		clustertest.AwaitClose(t, c, limit)
	}
}

func TestDial_SaysWhatIsWrongWithTheOtherSide(t *testing.T) {
	for name, c := range map[string]struct {
		reply string
		want  error
		text  string
	}{
		"another version": {"\xdfdfs\x02\x01", fs.ErrNotSupported, "upgrade the older one"},
		"not served":      {"\xdfdfs\x01\x02", fs.ErrNotSupported, "does not serve raft"},
		"unknown status":  {"\xdfdfs\x01\x63", fs.ErrNotSupported, "status 99"},
		"something else":  {"HTTP/1.1 400 Bad Request", errNotDFS, "HTTP"},
	} {
		t.Run(name, func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			go func() {
				conn, err := ln.Accept()
				if err != nil {
					return
				}
				_, _ = io.WriteString(conn, c.reply) // if this fails, so does the check below
			}()
			_, err = dialer(t, DialerConfig{}).dial(t.Context(), ProtocolRaft, ln.Addr().String())
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestConnectionAcceptedWhileClosing_IsNotWaitedFor(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := newMux(ln, ln.Addr(), nil, nil, nil, clustertest.Log(t), ProtocolGRPC)
	if err := m.close(); err != nil {
		t.Fatal(err)
	}
	late, other := net.Pipe()
	defer endpoint.Drop(late)
	defer endpoint.Drop(other)
	if m.addPending(late) {
		t.Error("addPending accepted a connection after close")
	}
}
