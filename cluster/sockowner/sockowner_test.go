package sockowner

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pair returns both ends of a connection over loopback.
func pair(t *testing.T, network, listen, dial string) (client, server *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen(network, listen)
	if err != nil {
		t.Skip(err) // no IPv6 here
	}
	defer ln.Close()
	_, port, err := net.SplitHostPort(ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", net.JoinHostPort(dial, port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	s, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return c.(*net.TCPConn), s.(*net.TCPConn)
}

func TestOf_ReturnsTheUserWhoConnected(t *testing.T) {
	for _, c := range [][3]string{
		{"tcp4", "127.0.0.1:0", "127.0.0.1"}, {"tcp4", "127.0.0.1:0", "::ffff:127.0.0.1"},
		{"tcp", "[::]:0", "127.0.0.1"}, {"tcp6", "[::1]:0", "::1"},
	} {
		t.Run(c[1]+" from "+c[2], func(t *testing.T) {
			_, server := pair(t, c[0], c[1], c[2])
			if uid, err := Of(server); err != nil || uid != uint32(os.Geteuid()) {
				t.Errorf("user %d, %v", uid, err)
			}
			// sock_diag and /proc/net must agree.
			there, here := addrPort(server.RemoteAddr()), addrPort(server.LocalAddr())
			asked, err1 := find(there, here)
			listed, err2 := findInTable(there, here)
			if err := errors.Join(err1, err2); err != nil {
				t.Fatal(err)
			}
			if asked.State != listed.State || asked.UID != listed.UID || asked.Inode != listed.Inode {
				t.Errorf("sock_diag says %+v, /proc/net %+v", asked, listed)
			}
		})
	}
}

// connectEnv is an environment variable. If it contains an address, the test binary connects there
// and waits to be killed.
const connectEnv = "SOCKOWNER_CONNECT"

func TestMain(m *testing.M) {
	if addr := os.Getenv(connectEnv); addr != "" {
		if _, err := net.Dial("tcp", addr); err != nil {
			panic(err)
		}
		time.Sleep(time.Minute) // until it is killed
		return
	}
	os.Exit(m.Run())
}

func TestOf_ReturnsAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can run a process as another user")
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	for _, want := range []uint32{1234, overflowUID} {
		// Started through a file descriptor, because the other user may have no access to the
		// directory of the test binary.
		self, err := os.Open("/proc/self/exe")
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "/proc/self/fd/3")
		cmd.ExtraFiles = []*os.File{self}
		cmd.Env = []string{connectEnv + "=" + ln.Addr().String()}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: want, Gid: want}}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		conn, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if uid, err := Of(conn.(*net.TCPConn)); err != nil || uid != want {
			t.Errorf("user %d, %v; want %d", uid, err, want)
		}
		_, _, _ = conn.Close(), cmd.Process.Kill(), cmd.Wait()
		_ = self.Close()
	}
}

// A closed socket has no owner, and the kernel then returns 0. Of must not return that, because it
// is root's id.
func TestOf_ClosedSocketHasNoOwner(t *testing.T) {
	for name, end := range map[string]func(*net.TCPConn) error{
		"closed": (*net.TCPConn).Close,
		"reset":  func(c *net.TCPConn) error { return errors.Join(c.SetLinger(0), c.Close()) },
		"half":   (*net.TCPConn).CloseWrite,
	} {
		t.Run(name, func(t *testing.T) {
			client, server := pair(t, "tcp4", "127.0.0.1:0", "127.0.0.1")
			if _, err := client.Write([]byte("DELETE")); err != nil {
				t.Fatal(err)
			}
			if err := end(client); err != nil {
				t.Fatal(err)
			}
			if uid, err := Of(server); err == nil {
				t.Errorf("the owner is user %d, want an error", uid)
			}
		})
	}
}

// A socket with the same ports but another address is not the client's.
func TestFind_ComparesAddressesAndNotOnlyPorts(t *testing.T) {
	_, server := pair(t, "tcp4", "127.0.0.1:0", "127.0.0.1")
	there, here := addrPort(server.RemoteAddr()), addrPort(server.LocalAddr())
	if _, err := find(there, here); err != nil {
		t.Fatal(err)
	}
	elsewhere := addrPort(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: int(there.Port())})
	if _, err := find(elsewhere, here); err == nil || !strings.Contains(err.Error(), syscall.ENOENT.Error()) {
		t.Errorf("a socket at another address: %v", err)
	}
	if s, err := findInTable(elsewhere, here); err == nil {
		t.Errorf("a socket at another address: %+v", s)
	}
}

// The kernel names root as the owner of a connection that waits in a listener's queue.
func TestOf_ServerHasNoOwnerUntilItAccepts(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if uid, err := Of(client.(*net.TCPConn)); !errors.Is(err, ErrNotAccepted) {
		t.Errorf("before accept: user %d, %v", uid, err)
	}
	server, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if uid, err := Of(client.(*net.TCPConn)); err != nil || uid != uint32(os.Geteuid()) {
		t.Errorf("after accept: user %d, %v", uid, err)
	}
}
