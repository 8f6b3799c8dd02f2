package workload

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"dfs/fs/retry"
)

// These workloads do a fixed amount of work, and report its time and the processor time of the
// servers and the mount.
var (
	// FixedTree unpacks a source tree, copies it with cp(1), and removes the original with rm(1).
	FixedTree = Workload{Name: "fixed-tree", Program: "tar", run: (*job).fixedTree}
	// FixedAppends appends 1,000 blocks of 4 KiB to a file, and syncs each.
	FixedAppends = Workload{Name: "fixed-appends", run: (*job).fixedAppends}
	// FixedLarge writes a file of 256 MiB.
	FixedLarge = Workload{Name: "fixed-large", run: (*job).fixedLarge}
	// Idle does nothing, on a new cluster.
	Idle = Workload{Name: "idle", Once: true, run: (*job).idle}
)

// measure reports the time that work takes, and the processor time until all its effects are stored.
// That needs a pause: early releases ignore syncfs(2), and nodes free removed files later.
func (j *job) measure(ctx context.Context, name string, work func() error) error {
	return j.measureProcessor(name, func() error {
		began := time.Now()
		err := work()
		j.reportCost(name+": time", time.Since(began).Seconds(), "s")
		return errors.Join(err, retry.Sleep(ctx, j.Duration), j.commit(ctx))
	})
}

func (j *job) measureProcessor(name string, work func() error) error {
	if j.Usage == nil {
		return work()
	}
	before, err := j.Usage()
	if err := errors.Join(err, work()); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	after, err := j.Usage()
	j.reportCost(name+": processor", after.CPUSeconds-before.CPUSeconds, "s")
	return err
}

func (j *job) fixedTree(ctx context.Context) error {
	files, err := sourceTree()
	if err != nil {
		return err
	}
	files = files[:max(len(files)/j.Shrink, 1)]
	archive, err := archiveOf("tree", files)
	if err != nil {
		return err
	}
	for _, step := range [][]string{{"tar", "-x"}, {"cp", "-r", "tree", "copy"}, {"rm", "-rf", "tree"}} {
		cmd := exec.CommandContext(ctx, step[0], step[1:]...)
		cmd.Dir, cmd.Stdin, cmd.Stderr = j.path(0, ""), archive, os.Stderr
		if err := j.measure(ctx, step[0]+" "+step[1], cmd.Run); err != nil {
			return err
		}
	}
	if err := j.Refresh(ctx, 0); err != nil {
		return err
	}
	_, err = times(ctx, len(files))(func(i int) error { return checkFile(j.path(0, "copy/"+files[i].name), files[i].data) })
	return err
}

func archiveOf(top string, files []sourceFile) (*bytes.Buffer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{Name: top + "/" + f.name, Mode: 0o644, Size: int64(len(f.data)), ModTime: time.Unix(1e9, 0)}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	return &archive, w.Close()
}

func (j *job) fixedAppends(ctx context.Context) error {
	b, each, path := blocks{size: 4 << 10, stride: 4 << 10}, times(ctx, max(1000/j.Shrink, 1)), j.path(0, "log")
	err := j.measure(ctx, "appends with fsync", func() error { return appendBlocks(path, b, each) })
	return errors.Join(err, j.Refresh(ctx, 0), b.check(path, each))
}

func (j *job) fixedLarge(ctx context.Context) error {
	b, each, path := contiguous(0, 0), times(ctx, max(256/j.Shrink, 1)), j.path(0, "large")
	err := j.measure(ctx, "large write", func() error {
		_, err := b.write(path, each)
		return err
	})
	return errors.Join(err, j.Refresh(ctx, 0), b.check(path, each))
}

// idle takes several samples, because it has only one round.
func (j *job) idle(ctx context.Context) error {
	_, err := times(ctx, 3)(func(int) error {
		return j.measureProcessor("idle", func() error { return retry.Sleep(ctx, j.Duration) })
	})
	return err
}
