package cluster

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/must"
)

const stranger = 54321

// listenAs serves one connection on loopback as a user. It calls greeting, and at the end returns
// all that it has received.
func listenAs(t *testing.T, uid int, greeting func(net.Conn) string) (addr string, received <-chan string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can accept a connection as another user")
	}
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = ln.Close() })
	got := make(chan string, 1)
	go func() {
		defer close(got)
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		if unix.Setfsuid(uid) != nil {
			return
		}
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		first := greeting(conn)
		rest, _ := io.ReadAll(conn) // a reset ends it, too
		got <- first + string(rest)
	}()
	return ln.Addr().String(), got
}

// answerHTTP replies to a request, and returns it.
func answerHTTP(conn net.Conn) string {
	request := make([]byte, 4096)
	n, _ := conn.Read(request) // a client that refuses the server sends nothing
	_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
	return string(request[:n])
}

// answerPreamble accepts a dialler as a node does.
func answerPreamble(conn net.Conn) string {
	preamble := make([]byte, 6)
	if _, err := io.ReadFull(conn, preamble); err == nil {
		preamble[5] = 0
		_, _ = conn.Write(preamble) // the dialler reports a failure
	}
	return ""
}

var listeners = map[string]struct {
	uid      int
	sudo     int
	insecure bool
	trusted  bool
}{
	"the own user":               {trusted: true},
	"another user":               {uid: stranger}, // SUDO_UID is 0, so root trusts no first listener
	"another user, after sudo":   {uid: stranger, sudo: stranger + 1},
	"the user who called sudo":   {uid: stranger, sudo: stranger, trusted: true},
	"another user, but insecure": {uid: stranger, insecure: true, trusted: true},
}

func TestHTTPClient_SendsNothingToAnotherLocalUser(t *testing.T) {
	for name, c := range listeners {
		t.Run(name, func(t *testing.T) {
			t.Setenv("SUDO_UID", strconv.Itoa(c.sudo))
			addr, received := listenAs(t, c.uid, answerHTTP)
			resp, err := HTTPClient(c.insecure, nil).Get("http://" + addr + "/secret")
			if err == nil {
				must.Succeed(t, resp.Body.Close())
			}
			got := <-received
			if c.trusted && (err != nil || !strings.Contains(got, "/secret")) {
				t.Errorf("the server got %q: %v", got, err)
			}
			if !c.trusted && (err == nil || !strings.Contains(err.Error(), "user 54321 listens") || got != "") {
				t.Errorf("the stranger got %q: %v", got, err)
			}
		})
	}
}

func TestServiceHTTPClient_TalksToAnyLocalUser(t *testing.T) {
	addr, _ := listenAs(t, stranger, answerHTTP)
	resp, err := ServiceHTTPClient(false).Get("http://" + addr)
	must.Succeed(t, err)
	must.Succeed(t, resp.Body.Close())
}

// A mount keeps its work only after ErrUnavailable, and the true node may come back.
func TestDialer_TakesNoOtherLocalUserForANode(t *testing.T) {
	for name, c := range listeners {
		t.Run(name, func(t *testing.T) {
			t.Setenv("SUDO_UID", strconv.Itoa(c.sudo))
			addr, _ := listenAs(t, c.uid, answerPreamble)
			tr := must.Get(Listen(t.Context(), Config{Listen: "127.0.0.1:0", Insecure: c.insecure}))
			defer tr.Close()
			conn, err := RaftLayer[raft.ServerAddress](tr).Dial(raft.ServerAddress(addr), responseTimeout)
			if err == nil {
				must.Succeed(t, conn.Close())
			}
			refused := errors.Is(err, fs.ErrUnavailable) && strings.Contains(err.Error(), "user 54321 listens")
			if c.trusted && err != nil || !c.trusted && !refused {
				t.Errorf("dial: %v", err)
			}
		})
	}
}
