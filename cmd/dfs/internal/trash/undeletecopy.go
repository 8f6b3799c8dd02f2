package trash

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/output"
	"dfs/fs/fusefs"
)

// copyPast copies a file or directory from a snapshot. It asks the mount to make the copy, which is
// faster, and runs cp if the mount cannot.
func copyPast(ctx context.Context, from, to string, errs io.Writer) error {
	p := output.NewProgress(errs, "files", -1)
	p.Units = output.Count
	defer p.Clear()
	if setTotal := p.TotalSetter(); setTotal != nil {
		p.Counting()
		setTotal(countNames(ctx, from))
	}
	err := fusefs.Restore(ctx, from, filepath.Dir(to), filepath.Base(to), p.Advance)
	if !errors.Is(err, fusefs.ErrCannotRestore) {
		return err
	}
	cp, complaints := exec.CommandContext(ctx, "cp", "-a", "-T"), &strings.Builder{}
	var made unix.Stat_t
	if unix.Stat(filepath.Dir(to), &made) == nil && os.Geteuid() == 0 && made.Uid != 0 { // root is squashed
		cp.Args = append(cp.Args, "--no-preserve=ownership")
	}
	if p.Out != nil {
		cp.Args, cp.Stdout = append(cp.Args, "-v"), lineCounter{p}
	}
	cp.Args, cp.Stderr = append(cp.Args, "--", from, to), complaints
	if err := cp.Run(); err != nil {
		lines := strings.SplitAfter(complaints.String(), "\n") // one for each file
		return fmt.Errorf("copy %s: %w: %s", from, cmp.Or(ctx.Err(), err), strings.Join(lines[:min(len(lines), namedMax)], ""))
	}
	return nil
}

// countNames counts a path and the names below it, as far as it can list them.
func countNames(ctx context.Context, top string) (n uint64) {
	_ = filepath.WalkDir(top, func(_ string, _ iofs.DirEntry, err error) error { // the copy reports errors
		if err == nil {
			n++
		}
		return ctx.Err()
	})
	return n
}

// lineCounter counts each line that "cp -v" prints as one file.
type lineCounter struct{ progress *output.Progress }

func (c lineCounter) Write(b []byte) (int, error) {
	c.progress.Add(int64(bytes.Count(b, []byte{'\n'})))
	return len(b), nil
}
