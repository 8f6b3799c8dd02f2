package diskprocess

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"dfs/cluster/directcall"
	"dfs/fs"
)

// pipe makes connections to the process, by sending sockets to it.
type pipe struct {
	mu   sync.Mutex
	conn *net.UnixConn
}

// dial makes a pair of connected sockets, and sends one of them.
func (p *pipe) dial(context.Context) (directcall.Conn, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return directcall.Conn{}, err
	}
	p.mu.Lock()
	_, _, err = p.conn.WriteMsgUnix([]byte{0}, unix.UnixRights(int(theirs.Fd())), nil)
	p.mu.Unlock()
	if err = errors.Join(err, theirs.Close()); err != nil {
		return directcall.Conn{}, errors.Join(err, ours.Close())
	}
	return directcall.Conn{Conn: ours, TCP: ours, Retired: func() bool { return false }}, nil
}

// endingConn ends all calls when their process is given up. A process that waits for its disk cannot be
// killed, and so keeps its sockets open.
type endingConn struct {
	grpc.ClientConnInterface
	ended context.Context
}

func (c endingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ended, cancel)()
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	if err != nil && c.ended.Err() != nil {
		return status.Error(codes.Unavailable, "the disk has failed")
	}
	return err
}

// socketPair returns two connected Unix sockets, the second one for another process.
func socketPair() (*net.UnixConn, *os.File, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("make a pair of sockets: %w", err)
	}
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	ours, err := unixConn(os.NewFile(uintptr(pair[0]), "socket"))
	if err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return ours, theirs, nil
}

// unixConn returns the connection of a socket, and closes the file.
func unixConn(f *os.File) (*net.UnixConn, error) {
	conn, err := net.FileConn(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	c, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("the socket has the type %T: %w", conn, fs.ErrInvalid), conn.Close())
	}
	return c, nil
}

// acceptPassed serves the calls on the sockets that arrive on conn, until that is closed.
func acceptPassed(conn *net.UnixConn, calls *directcall.Server) {
	message, rights := make([]byte, 1), make([]byte, unix.CmsgSpace(4))
	for {
		_, n, _, _, err := conn.ReadMsgUnix(message, rights)
		if err != nil || n == 0 {
			return
		}
		parsed, err := unix.ParseSocketControlMessage(rights[:n])
		if err != nil || len(parsed) == 0 {
			return
		}
		passed, err := unix.ParseUnixRights(&parsed[0])
		if err != nil || len(passed) == 0 {
			return
		}
		if c, err := unixConn(os.NewFile(uintptr(passed[0]), "socket")); err == nil {
			calls.Serve(directcall.Conn{Conn: c, TCP: c}, &peer.Peer{Addr: c.RemoteAddr()})
		}
	}
}

// handlers are the methods of a gRPC service, by name. It is the grpc.ServiceRegistrar for a server
// without gRPC.
type handlers map[string]func(grpc.ServerStream) error

func (h handlers) RegisterService(desc *grpc.ServiceDesc, impl any) {
	for _, m := range desc.Methods {
		h["/"+desc.ServiceName+"/"+m.MethodName] = func(call grpc.ServerStream) error {
			reply, err := m.Handler(impl, call.Context(), call.RecvMsg, nil)
			if err != nil {
				return err
			}
			return call.SendMsg(reply)
		}
	}
}

func (h handlers) handle(method string, call grpc.ServerStream) error {
	f := h[method]
	if f == nil {
		return status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	return f(call)
}
