package workload

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// Floor writes a large file, and reports its rate as a share of what the disk allows. That is the rate
// of three threads which each write and sync the same bytes on the servers' disk.
var Floor = Workload{Name: "floor", run: (*job).floor}

func (j *job) floor(ctx context.Context) error {
	if j.LocalDir == "" {
		return nil
	}
	const copies, blockMiB = 3, 4
	count := max(j.LargeMiB/blockMiB, 1)
	dir, err := os.MkdirTemp(j.LocalDir, "floor-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	block := bytes.Repeat(content(0, 0, mib), blockMiB)
	disk, err := timeThreads(copies, func(thread int) error {
		f, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(thread)), os.O_CREATE|os.O_WRONLY|syscall.O_DSYNC, 0o644)
		if err != nil {
			return err
		}
		_, err = times(ctx, count)(func(int) error { _, err := f.Write(block); return err })
		return errors.Join(err, f.Close())
	})
	if err != nil {
		return err
	}
	b, each := contiguous(0, 0), times(ctx, count*blockMiB)
	own, err := timeThreads(1, func(int) error { _, err := b.write(j.path(0, "large"), each); return err })
	j.report("large write ÷ the rate of the disk", disk/own, "")
	return errors.Join(err, j.Refresh(ctx, 1), b.check(j.path(1, "large"), each))
}
