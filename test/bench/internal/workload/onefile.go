package workload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// In these workloads, several mounts use one file at the same time.
var (
	// Strided writes small blocks that alternate between the mounts, like the IO500's ior-hard.
	Strided = Workload{Name: "strided", run: (*job).strided}
	// Segments writes a distant part of the file from each mount.
	Segments = Workload{Name: "segments", run: (*job).segments}
	// Log appends lines.
	Log = Workload{Name: "log", run: (*job).log}
	// Watched writes a large file while another mount polls its size.
	Watched = Workload{Name: "watched", run: (*job).watched}
	// Counter increments a number under flock(2).
	Counter = Workload{Name: "counter", run: (*job).counter}
)

const (
	sharedFile    = "file"
	stridedBytes  = 47_008 // as in ior-hard
	segmentMiB    = 4096   // distance between the parts
	lineBytes     = 100
	watchInterval = 100 * time.Millisecond
	counterBytes  = 16
)

func (j *job) strided(ctx context.Context) error {
	return j.writeParts(ctx, "write one file, strided", j.forDuration, func(mount int) blocks {
		return blocks{writer: mount, size: stridedBytes, start: int64(mount) * stridedBytes, stride: int64(len(j.Mounts)) * stridedBytes}
	})
}

func (j *job) segments(ctx context.Context) error {
	untilFull := func(ctx context.Context) loop {
		end := time.Now().Add(j.Duration)
		return loopWhile(ctx, func(n int) bool { return n == 0 || n < segmentMiB && time.Now().Before(end) })
	}
	return j.writeParts(ctx, "write one file, in segments", untilFull, func(mount int) blocks { return contiguous(mount, mount*segmentMiB) })
}

// writeParts lets each mount write and sync its part of one file, and checks all blocks.
func (j *job) writeParts(ctx context.Context, figure string, each func(context.Context) loop, part func(mount int) blocks) error {
	if err := os.WriteFile(j.path(0, sharedFile), nil, 0o644); err != nil {
		return err
	}
	counts, seconds, err := j.onAllMounts(func(mount int) (int, error) {
		return part(mount).write(j.path(mount, sharedFile), each(ctx))
	})
	if err != nil {
		return err
	}
	j.report(figure, float64(sum(counts)*part(0).size)/mib/seconds, "MiB/s")
	if err := j.Refresh(ctx, 0); err != nil {
		return err
	}
	_, err = timeThreads(len(counts), func(writer int) error {
		return part(writer).check(j.path(0, sharedFile), times(ctx, counts[writer]))
	})
	return err
}

// log checks that each mount's lines are complete and in order. A line starts with its mount's number.
func (j *job) log(ctx context.Context) error {
	if err := os.WriteFile(j.path(0, sharedFile), nil, 0o644); err != nil {
		return err
	}
	line := func(mount, n int) []byte { return append([]byte{byte(mount)}, content(mount, n, lineBytes-1)...) }
	counts, seconds, err := j.onAllMounts(func(mount int) (int, error) {
		f, err := os.OpenFile(j.path(mount, sharedFile), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return 0, err
		}
		count, err := j.forDuration(ctx)(func(n int) error {
			_, err := f.Write(line(mount, n))
			return err
		})
		return count, errors.Join(err, f.Close())
	})
	if err != nil {
		return err
	}
	j.report("append to one log", float64(sum(counts))/seconds, "lines/s")
	if err := j.Refresh(ctx, 0); err != nil {
		return err
	}
	data, err := os.ReadFile(j.path(0, sharedFile))
	if err != nil {
		return err
	}
	seen := make([]int, len(counts))
	for ; len(data) > 0; data = data[lineBytes:] {
		mount := int(data[0])
		if mount >= len(seen) || !bytes.HasPrefix(data, line(mount, seen[mount])) {
			return fmt.Errorf("%w: line %d of the log is damaged, or an earlier one is missing", ErrWrong, sum(seen))
		}
		seen[mount]++
	}
	return wrong("lines", sum(seen), sum(counts))
}

func (j *job) watched(ctx context.Context) error {
	if err := os.WriteFile(j.path(0, sharedFile), nil, 0o644); err != nil {
		return err
	}
	part, written := contiguous(0, 0), make(chan struct{})
	var count int
	var writing, worst time.Duration
	_, err := timeThreads(2, func(mount int) (err error) {
		if mount == 1 {
			worst, err = watch(j.path(1, sharedFile), written)
			return err
		}
		defer close(written)
		began := time.Now()
		count, err = part.write(j.path(0, sharedFile), j.forDuration(ctx))
		writing = time.Since(began)
		return err
	})
	if err != nil {
		return err
	}
	j.report("write a file that another mount watches", float64(count)/writing.Seconds(), "MiB/s")
	j.reportCost("the watcher's slowest `stat`", worst.Seconds()*1000, "ms")
	if err := errors.Join(j.Settle(ctx), j.Refresh(ctx, 1)); err != nil {
		return err
	}
	seconds, err := timeThreads(1, func(int) error { return part.check(j.path(1, sharedFile), times(ctx, count)) })
	j.report("read that file", float64(count)/seconds, "MiB/s")
	return err
}

// watch calls stat(2) at intervals until done is closed, and returns the duration of the slowest call.
func watch(path string, done <-chan struct{}) (worst time.Duration, err error) {
	for size := int64(0); ; {
		select {
		case <-done:
			return worst, nil
		case <-time.After(watchInterval):
		}
		began := time.Now()
		info, err := os.Stat(path)
		if err != nil {
			return 0, err
		}
		worst = max(worst, time.Since(began))
		if info.Size() < size {
			return 0, fmt.Errorf("%w: %s has shrunk from %d to %d bytes", ErrWrong, path, size, info.Size())
		}
		size = info.Size()
	}
}

func (j *job) counter(ctx context.Context) error {
	if err := os.WriteFile(j.path(0, sharedFile), make([]byte, counterBytes), 0o644); err != nil {
		return err
	}
	counts, seconds, err := j.onAllMounts(func(mount int) (int, error) {
		return j.forDuration(ctx)(func(int) error { return increment(j.path(mount, sharedFile)) })
	})
	if err != nil {
		return err
	}
	j.report("counter under a lock", float64(sum(counts))/seconds, "ops/s")
	if err := j.Refresh(ctx, 0); err != nil {
		return err
	}
	want := make([]byte, counterBytes)
	binary.BigEndian.PutUint64(want, uint64(sum(counts)))
	return checkFile(j.path(0, sharedFile), want)
}

func increment(path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }() // releases the lock
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", path, err)
	}
	var number [counterBytes]byte
	if _, err := f.ReadAt(number[:], 0); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	binary.BigEndian.PutUint64(number[:], binary.BigEndian.Uint64(number[:])+1)
	_, err = f.WriteAt(number[:], 0)
	return err
}
