package main

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"time"

	"dfs/fs/retry"
)

// fullDiskError says that a running node has stopped, because another program has taken the last bytes
// of its disk.
type fullDiskError struct{ error }

func (e fullDiskError) Unwrap() error { return e.error }

// startAnew replaces this process by a new one, which waits for space. The node cannot be opened again
// in this process, because its stores cannot be closed without space. startAnew returns if systemd will
// restart the node, or if it fails.
func startAnew(ctx context.Context, cause error, log *slog.Logger) {
	if os.Getenv("NOTIFY_SOCKET") != "" || retry.Sleep(ctx, time.Second) != nil {
		return
	}
	log.Error("the disk is full: this node starts anew, and then waits for space", "err", cause)
	program, err := os.Executable()
	if err == nil {
		err = syscall.Exec(program, os.Args, os.Environ())
	}
	log.Error("this node cannot start anew", "err", err)
}
