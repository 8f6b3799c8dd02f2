package gossip

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log"
	"net"
	"net/netip"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/test/must"
	"dfs/test/tier"
)

// A gossip peer can neither send more than gossipStreamMax bytes on a stream, nor open more than
// gossipStreamsMax streams.
func TestGossip_LimitsStreams(t *testing.T) {
	tier.Timing.Test(t)
	log := &clustertest.LogBuffer{}
	ring := openRing(t, RingConfig{Node: "a", Listen: "127.0.0.1:0", Addr: "127.0.0.1:1", Log: log.Logger()})
	before := clustertest.Heap()
	label := append([]byte{244, 10}, "dfs-gossip"...)
	// A compressed message that claims to have a gigabyte: algorithm and length in MessagePack.
	huge := binary.BigEndian.AppendUint32([]byte("\x09\x82\xa4Algo\x00\xa3Buf\xc6"), 1<<30)
	conn := clustertest.RawDial(t, ring.Gossip())
	if _, err := conn.Write(append(label, huge...)); err != nil {
		t.Fatal(err)
	}
	junk := bytes.Repeat([]byte{'x'}, 64<<10)
	sent := 0
	for sent < 256<<20 {
		n, err := conn.Write(junk)
		sent += n
		if err != nil {
			break
		}
	}
	if sent > 32<<20 { // the kernel's buffers are some megabytes
		t.Errorf("the node accepted %d MiB", sent>>20)
	}
	if grown := clustertest.Heap() - before; grown > 32<<20 {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
	must.Happen(t, 5*time.Second, "the reason is logged", func() bool {
		return log.Contains("a gossip stream has more than")
	})
	var idle []net.Conn
	for range gossipStreamsMax + 1 {
		idle = append(idle, clustertest.RawDial(t, ring.Gossip()))
	}
	must.Happen(t, 5*time.Second, "the last stream is refused", func() bool {
		return log.Contains("refused: 32 streams are open")
	})
	clustertest.AwaitClose(t, idle[gossipStreamsMax], 2*time.Second)
}

// A ring that closes first tells the others that it leaves. Meanwhile they go on connecting to it.
func TestGossip_ShutsDownWhileStreamsArrive(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	g, err := openGossip(ctx, netip.MustParseAddrPort("127.0.0.1:0"), endpoint.PlaintextPolicy{}, log.New(io.Discard, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	cancel() // Ring.Close begins in this way
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(g.GetAutoBindPort()))
	clustertest.RawDial(t, addr)
	select {
	case conn := <-g.StreamCh():
		endpoint.Drop(conn)
	case <-time.After(5 * time.Second):
		t.Error("a stream that was opened before Shutdown was not forwarded")
	}
	// The first waits for memberlist, the second for forwardStreams, and the third to be accepted.
	var late []net.Conn
	for range 3 {
		late = append(late, clustertest.RawDial(t, addr))
	}
	must.Happen(t, 5*time.Second, "forwardStreams has received one", func() bool { return len(g.slots) == 1 })
	done := make(chan error, 1)
	go func() { done <- errors.Join(g.Shutdown(), g.Shutdown()) }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("Shutdown waits for a stream that nobody receives")
	}
	for _, conn := range late {
		clustertest.AwaitClose(t, conn, 2*time.Second)
	}
}

// A child process has copies of its parent's sockets until it executes its program. A node starts
// the processes of its disks while it opens its ports.
func TestOpenGossip_SucceedsWhileChildProcessesStart(t *testing.T) {
	open := func(bind netip.AddrPort) *gossipNet {
		g, err := openGossip(t.Context(), bind, endpoint.PlaintextPolicy{}, log.New(io.Discard, "", 0))
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	first := open(netip.MustParseAddrPort("127.0.0.1:0")) // keeps the port from other programs
	defer first.Shutdown()
	ctx, stop := context.WithCancel(t.Context())
	var children sync.WaitGroup
	defer children.Wait()
	defer stop()
	for range 4 {
		children.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run() // only its start matters
			}
		})
	}
	for i := range 1000 {
		ip := netip.AddrFrom4([4]byte{127, 1, byte(i >> 8), byte(i)})
		if err := open(netip.AddrPortFrom(ip, uint16(first.GetAutoBindPort()))).Shutdown(); err != nil {
			t.Fatal(err)
		}
	}
}

// If this test fails, memberlist's errors now wrap the errno. Remove probeGossipPorts then.
func TestMemberlist_HidesWhyItCannotListen(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	_, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{"127.0.0.1"}, BindPort: ln.Addr().(*net.TCPAddr).Port, Logger: log.New(io.Discard, "", 0),
	})
	if err == nil || errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want an error that does not wrap the errno", err)
	}
}
