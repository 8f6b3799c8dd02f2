package endpoint

import (
	"fmt"
	"net"
	"syscall"

	"dfs/fs"
)

// CheckDescriptor returns fs.ErrUnavailable if an accepted connection has a descriptor in the last
// sixteenth of the process's limit. The caller then closes it. Linux always assigns the lowest free
// number, so these descriptors remain for the stores: Badger ends the process if it gets none.
func CheckDescriptor(conn net.Conn) error {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	var number uint64
	var limit syscall.Rlimit
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { number = uint64(fd) })
	}
	if err == nil {
		err = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	}
	if err == nil && number >= limit.Cur-limit.Cur/16 {
		return fmt.Errorf("the process is near its limit of %d open files; raise it (ulimit -n, LimitNOFILE): %w",
			limit.Cur, fs.ErrUnavailable)
	}
	return err
}
