package localfs

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs/durable"
)

// pieceMax is the length up to which a path goes to the kernel as it is, in bytes. It leaves room
// for further names below the kernel's limit of 4096.
const pieceMax = 3 << 10

// CutLong splits a path that may be too long for a system call. first is a directory that is short
// enough, and rest begins there. first is empty if the path needs no split, or allows none.
func CutLong(name string) (first, rest string) {
	if len(name) <= pieceMax {
		return "", name
	}
	at := strings.LastIndexByte(name[:pieceMax], '/')
	if at <= 0 {
		return "", name
	}
	return name[:at], "." + name[at:]
}

// WithShortPath calls use with a path that the kernel accepts, and that leads to the same place as a
// name of any length. That path is valid only during the call.
func WithShortPath(name string, use func(short string) error) error {
	first, rest := CutLong(name)
	if first == "" {
		return use(name)
	}
	var dir int
	err := durable.Uninterrupted(func() (err error) {
		dir, err = unix.Open(first, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(dir) // nothing was written
	short := fmt.Sprintf("/proc/self/fd/%d/%s", dir, rest)
	if len(short) >= len(name) { // the next name is too long for any filesystem
		return &os.PathError{Op: "open", Path: name, Err: unix.ENAMETOOLONG}
	}
	err = WithShortPath(short, use)
	if failed, ok := errors.AsType[*os.PathError](err); ok && failed.Path == short {
		failed.Path = name
	}
	return err
}
