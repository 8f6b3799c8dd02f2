package workload

import (
	"context"
	"fmt"
	"os"
)

// These workloads move large files over limited links. Their figures are shares of what the links
// allow. The headers of TCP, IP and Ethernet leave 0.96.
var (
	// OneWriter writes a file on one mount, and reads it on another.
	OneWriter = Workload{Name: "one-writer", run: (*job).oneWriter}
	// OwnFiles writes a file on each mount, and then reads each on the next mount.
	OwnFiles = Workload{Name: "own-files", run: (*job).ownFiles}
	// Parts writes a part of one file on each mount.
	Parts = Workload{Name: "parts", run: (*job).parts}
	// Throughput is OwnFiles with figures in MiB/s, for comparing clusters of different sizes.
	Throughput = Workload{Name: "throughput", run: (*job).throughput}
)

const copies = 3

// writeLimit returns how many MiB/s the links let some mounts write. Each byte must leave a mount, and
// enter a node for each copy.
func (j *job) writeLimit(mounts int) float64 {
	return min(float64(mounts), float64(j.Shape.Nodes)/copies) * j.linkMiBs()
}

// readLimit returns how many MiB/s the links let some mounts read.
func (j *job) readLimit(mounts int) float64 {
	return float64(min(mounts, j.Shape.Nodes)) * j.linkMiBs()
}

func (j *job) linkMiBs() float64 { return float64(j.Shape.LinkMbit) * 1e6 / 8 / mib }

func (j *job) oneWriter(ctx context.Context) error {
	written, read, err := j.exchange(ctx, 1)
	j.report("one mount writes", written/j.writeLimit(1), "of the links")
	j.report("another mount reads", read/j.readLimit(1), "of the links")
	return err
}

func (j *job) ownFiles(ctx context.Context) error {
	written, read, err := j.exchange(ctx, len(j.Mounts))
	j.report("all mounts write their own files", written/j.writeLimit(len(j.Mounts)), "of the links")
	j.report("all mounts read each other's files", read/j.readLimit(len(j.Mounts)), "of the links")
	return err
}

func (j *job) throughput(ctx context.Context) error {
	written, read, err := j.exchange(ctx, len(j.Mounts))
	size := fmt.Sprintf("%d nodes and mounts", j.Shape.Nodes)
	j.report(size+" write", written, "MiB/s")
	j.report(size+" write", written/j.writeLimit(len(j.Mounts)), "of the links")
	j.report(size+" read", read, "MiB/s")
	j.report(size+" read", read/j.readLimit(len(j.Mounts)), "of the links")
	return err
}

// exchange lets the first mounts write and sync a file each. Then the next mount of each reads it. The
// results are the total rates, MiB/s.
func (j *job) exchange(ctx context.Context, writers int) (written, read float64, err error) {
	name := func(writer int) string { return fmt.Sprint("of", writer) }
	reader := func(writer int) int { return (writer + 1) % len(j.Mounts) }
	writing, err := timeThreads(writers, func(writer int) error {
		_, err := contiguous(writer, 0).write(j.path(writer, name(writer)), times(ctx, j.WriterMiB))
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	if _, err := timeThreads(writers, func(writer int) error { return j.Refresh(ctx, reader(writer)) }); err != nil {
		return 0, 0, err
	}
	if err := j.Settle(ctx); err != nil {
		return 0, 0, err
	}
	reading, err := timeThreads(writers, func(writer int) error {
		return contiguous(writer, 0).check(j.path(reader(writer), name(writer)), times(ctx, j.WriterMiB))
	})
	total := float64(writers * j.WriterMiB)
	return total / writing, total / reading, err
}

// parts checks only the start of every fourth block. To read everything would take as long as to write it.
func (j *job) parts(ctx context.Context) error {
	const sampleBytes, sampleEvery = 4096, 4
	if err := os.WriteFile(j.path(0, sharedFile), nil, 0o644); err != nil {
		return err
	}
	counts, seconds, err := j.onAllMounts(func(mount int) (int, error) {
		return contiguous(mount, mount*j.WriterMiB).write(j.path(mount, sharedFile), times(ctx, j.WriterMiB))
	})
	if err != nil {
		return err
	}
	j.report("all mounts write one file", float64(sum(counts))/seconds/j.writeLimit(len(counts)), "of the links")
	if _, err := timeThreads(len(counts), func(mount int) error { return j.Refresh(ctx, mount) }); err != nil {
		return err
	}
	_, err = timeThreads(len(counts), func(writer int) error {
		sample := contiguous(writer, writer*j.WriterMiB)
		sample.size = sampleBytes
		// Backwards, so that the filesystem does not read ahead.
		return sample.check(j.path((writer+1)%len(counts), sharedFile), func(step func(n int) error) (int, error) {
			return times(ctx, (j.WriterMiB+sampleEvery-1)/sampleEvery)(func(n int) error { return step(j.WriterMiB - 1 - n*sampleEvery) })
		})
	})
	return err
}
