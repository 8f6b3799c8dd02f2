// Package sockowner finds out which user is at the other end of a TCP connection within this
// machine.
//
// The client's end of such a connection is also a socket of this machine, and sock_diag(7) tells
// its owner: the effective user id of the process that called socket(2), at that time. If a process
// passes its socket to another process, changes its user later or forwards data as a proxy, the
// connection still counts as its own. ssh -L forwards as the user who logged in. The server's end
// belongs to the user who has accepted it.
//
// Caveat: this works within one network namespace only. A container with its own network counts as
// another machine.
package sockowner

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/mdlayher/netlink"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// The states of a TCP socket that matter here; see include/net/tcp_states.h in Linux.
const (
	tcpEstablished = 1
	tcpSynReceived = 3
	tcpCloseWait   = 8 // the other end has closed the connection
	tcpListen      = 10
)

// socketID is struct inet_diag_sockid of linux/inet_diag.h.
type socketID struct {
	SrcPort, DstPort [2]byte // big-endian
	Src, Dst         [16]byte
	Interface        uint32
	Cookie           [2]uint32
}

// request is struct inet_diag_req_v2.
type request struct {
	Family, Protocol, Ext, _ uint8
	States                   uint32
	ID                       socketID
}

// reply is struct inet_diag_msg.
type reply struct {
	Family, State, Timer, Retrans uint8
	ID                            socketID
	Expires, RecvQueue, SendQueue uint32
	UID, Inode                    uint32
}

// anyCookie is INET_DIAG_NOCOOKIE: identify the socket by its addresses alone.
var anyCookie = [2]uint32{^uint32(0), ^uint32(0)}

// ErrNotAccepted says that the listener has not accepted a connection yet, so its end has no owner.
var ErrNotAccepted = errors.New("the listener has not accepted the connection")

// Of returns the id of the user who owns the other end of conn. It fails for a connection from
// another machine, and for a socket that is closed or not yet accepted. Such a socket has no owner,
// but the kernel would return 0, which is root's id.
func Of(conn *net.TCPConn) (uint32, error) {
	here, there := addrPort(conn.LocalAddr()), addrPort(conn.RemoteAddr())
	socket, err := find(there, here)
	if err != nil {
		// a kernel without the module tcp_diag replies as if there were no such socket
		socket, err = findInTable(there, here)
	}
	if err != nil {
		return 0, fmt.Errorf("find the owner of the socket %s: %w", there, err)
	}
	// The kernel returns the listener if it has no socket for the connection yet.
	if socket.State == tcpListen || socket.State == tcpSynReceived || socket.State == tcpEstablished && socket.Inode == 0 {
		return 0, fmt.Errorf("%s: %w", there, cmp.Or(checkConnected(conn), ErrNotAccepted))
	}
	if socket.State != tcpEstablished {
		return 0, fmt.Errorf("the socket %s is closed and has no owner", there)
	}
	// As long as our end is connected, no other socket can have the client's address. So the socket
	// that was found is the client's.
	if err := checkConnected(conn); err != nil {
		return 0, fmt.Errorf("connection from %s: %w", there, err)
	}
	return socket.UID, checkDistinct(socket.UID)
}

func addrPort(a net.Addr) netip.AddrPort {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	ap := tcp.AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap().WithZone(""), ap.Port())
}

// find asks the kernel for the TCP socket with these addresses. Listing all sockets would not be
// enough, because the kernel filters such a list only by port.
func find(local, remote netip.AddrPort) (*reply, error) {
	ask := request{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: ^uint32(0), ID: socketID{Cookie: anyCookie}}
	if local.Addr().Is4() {
		ask.Family = unix.AF_INET
	}
	copy(ask.ID.Src[:], local.Addr().AsSlice())
	copy(ask.ID.Dst[:], remote.Addr().AsSlice())
	binary.BigEndian.PutUint16(ask.ID.SrcPort[:], local.Port())
	binary.BigEndian.PutUint16(ask.ID.DstPort[:], remote.Port())
	data, err := binary.Append(nil, binary.NativeEndian, &ask)
	if err != nil {
		return nil, err
	}
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, fmt.Errorf("sock_diag: %w", err)
	}
	defer conn.Close() // the reply has been read
	header := netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request}
	replies, err := conn.Execute(netlink.Message{Header: header, Data: data})
	if err != nil {
		return nil, fmt.Errorf("sock_diag: %w", err)
	}
	if len(replies) != 1 {
		return nil, fmt.Errorf("sock_diag: %d answers", len(replies))
	}
	found := &reply{}
	if _, err := binary.Decode(replies[0].Data, binary.NativeEndian, found); err != nil {
		return nil, fmt.Errorf("sock_diag: %w", err)
	}
	return found, nil
}

// findInTable looks for a TCP socket in /proc/net, where the kernel lists all sockets.
func findInTable(local, remote netip.AddrPort) (*reply, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink, which should be used instead, has just failed
	tcp4, err4 := proc.NetTCP()
	//lint:ignore SA1019 likewise
	tcp6, err6 := proc.NetTCP6() // an IPv6 socket can also carry IPv4
	is := func(a netip.AddrPort, ip net.IP, port uint64) bool {
		return uint64(a.Port()) == port && ip.Equal(a.Addr().AsSlice())
	}
	for _, s := range slices.Concat(tcp4, tcp6) {
		if is(local, s.LocalAddr, s.LocalPort) && is(remote, s.RemAddr, s.RemPort) {
			return &reply{State: uint8(s.St), UID: uint32(s.UID), Inode: uint32(s.Inode)}, nil
		}
	}
	return nil, errors.Join(errors.New("there is no such socket"), err4, err6)
}

// checkConnected fails if the client has reset the connection.
func checkConnected(conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var info *unix.TCPInfo
	var failed error
	get := func(fd uintptr) { info, failed = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }
	if err := raw.Control(get); err != nil {
		return err
	}
	if failed != nil {
		return fmt.Errorf("TCP_INFO: %w", failed)
	}
	if info.State != tcpEstablished && info.State != tcpCloseWait {
		return errors.New("it is closed")
	}
	return nil
}

// overflowUID is the id that the kernel returns for a user who does not exist in this process's
// user namespace; see user_namespaces(7).
const overflowUID = 65534

// checkDistinct fails for an id that may stand for several users.
func checkDistinct(uid uint32) error {
	if uid != overflowUID {
		return nil
	}
	users, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return fmt.Errorf("user %d may be anybody: %w", uid, err)
	}
	if !slices.Equal(strings.Fields(string(users)), []string{"0", "0", "4294967295"}) {
		return fmt.Errorf("user %d may be anybody: this process runs in a user namespace that hides other users "+
			"(under systemd, set PrivateUsers=no)", uid)
	}
	return nil
}
