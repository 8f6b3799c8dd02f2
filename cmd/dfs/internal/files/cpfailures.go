package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"syscall"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/printable"
)

// outageMin is after how many temporary failures in a row a copy stops. Each may take a time-out.
const outageMin = 64

// failures counts the files and directories of a tree that could not be copied.
type failures struct {
	mu        sync.Mutex
	stderr    io.Writer
	count     uint64
	temporary bool // another attempt may copy more
	inARow    int  // temporary failures since the last success
}

// note takes the result for one file or directory, and prints an error. It returns an error only if
// the whole copy should stop.
func (f *failures) note(ctx context.Context, name string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		f.inARow = 0
		return nil
	}
	f.count++
	if isTemporary(err) {
		f.temporary = true
		f.inARow++
	}
	if f.inARow >= outageMin {
		return err
	}
	return output.Printf(f.stderr, "not copied: %s: %s\n", name, err.Error())
}

// err sums up the failures, when no copy is running.
func (f *failures) err() error {
	if f.count == 0 {
		return nil
	}
	return fmt.Errorf("%s could not be copied", printable.Plural(f.count, "path"))
}

// isTemporary reports whether the cause of an error is the cluster, the network or a lack of space,
// and not one file.
func isTemporary(err error) bool {
	if e, ok := errors.AsType[*remote.Error](err); ok {
		return e.Status > http.StatusInternalServerError || e.Status == http.StatusUnauthorized
	}
	_, network := errors.AsType[*url.Error](err)
	return network && !errors.Is(err, errSource) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.ENOTCONN)
}
