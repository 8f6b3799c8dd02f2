package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
)

// These workloads show how a rate grows with the threads on one mount. A second mount reads.
var (
	// Syncs appends to one file for each thread, and then writes new files. It syncs after each write.
	Syncs = Workload{Name: "syncs", run: withThreads((*job).syncedAppends, (*job).syncedFiles)}
	// ColdReads reads whole files in random order, and then small blocks of a large file.
	ColdReads = Workload{Name: "cold-reads", run: withThreads((*job).shuffledFiles, (*job).randomBlocks)}
)

// threadCount prints as the end of a figure's name.
type threadCount int

func (n threadCount) String() string {
	if n == 1 {
		return "1 thread"
	}
	return fmt.Sprint(int(n), " threads")
}

func withThreads(steps ...func(*job, context.Context, threadCount) error) func(*job, context.Context) error {
	return func(j *job, ctx context.Context) error {
		for _, step := range steps {
			for _, threads := range []threadCount{1, 32} {
				if err := step(j, ctx, threads); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func appendAndSync(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// syncInThreads lets each thread write its blocks to the files that name returns, for the duration.
// It returns how many blocks each thread has written.
func (j *job) syncInThreads(ctx context.Context, what string, threads threadCount, size int,
	name func(thread, n int) string) ([]int, error) {
	counts, each := make([]int, threads), j.forDuration(ctx)
	seconds, err := timeThreads(int(threads), func(thread int) (err error) {
		counts[thread], err = each(func(n int) error { return appendAndSync(j.path(0, name(thread, n)), content(thread, n, size)) })
		return err
	})
	j.report(fmt.Sprintf("%s, %v", what, threads), float64(sum(counts))/seconds, "ops/s")
	return counts, errors.Join(err, j.commit(ctx), j.Refresh(ctx, 1))
}

func (j *job) syncedAppends(ctx context.Context, threads threadCount) error {
	const size = 4 << 10
	name := func(thread, _ int) string { return fmt.Sprintf("log-%d-%d", threads, thread) }
	counts, err := j.syncInThreads(ctx, "append 4 KiB, fsync", threads, size, name)
	for thread := 0; thread < len(counts) && err == nil; thread++ {
		err = blocks{writer: thread, size: size, stride: size}.check(j.path(1, name(thread, 0)), times(ctx, counts[thread]))
	}
	return err
}

func (j *job) syncedFiles(ctx context.Context, threads threadCount) error {
	const size = 128 << 10
	name := func(thread, n int) string { return fmt.Sprintf("new-%d-%d-%d", threads, thread, n) }
	counts, err := j.syncInThreads(ctx, "new file of 128 KiB, fsync", threads, size, name)
	for thread := 0; thread < len(counts) && err == nil; thread++ {
		_, err = times(ctx, counts[thread])(func(n int) error { return checkFile(j.path(1, name(thread, n)), content(thread, n, size)) })
	}
	return err
}

// readShuffled calls read for each number below n, in random order, and reports the rate.
func (j *job) readShuffled(ctx context.Context, what string, threads threadCount, n int, read func(i int) error) error {
	order := rand.New(rand.NewPCG(1, 1)).Perm(n)
	seconds, err := timeItems(ctx, int(threads), n, func(i int) error { return read(order[i]) })
	j.report(fmt.Sprintf("%s, %v", what, threads), float64(n)/seconds, "ops/s")
	return err
}

func (j *job) shuffledFiles(ctx context.Context, threads threadCount) error {
	files := make([]sourceFile, max(2000/j.Shrink, 1))
	for i := range files {
		files[i] = sourceFile{fmt.Sprintf("set-%d/%d", threads, i), content(0, i, datasetFileBytes)}
	}
	if err := j.prepare(ctx, files, 1); err != nil {
		return err
	}
	return j.readShuffled(ctx, "read files of 110 kB, cold", threads, len(files), func(i int) error {
		return checkFile(j.path(1, files[i].name), files[i].data)
	})
}

// randomBlocks reads one block of each 64 KiB, so that no read finds the data of an earlier one.
func (j *job) randomBlocks(ctx context.Context, threads threadCount) error {
	const size, perMiB = 4 << 10, 16
	name, mebibytes := fmt.Sprintf("large-%d", threads), max(256/j.Shrink, 1)
	_, err := contiguous(0, 0).write(j.path(0, name), times(ctx, mebibytes))
	if err := errors.Join(err, j.commit(ctx), j.Refresh(ctx, 1)); err != nil {
		return err
	}
	f, err := os.Open(j.path(1, name))
	if err != nil {
		return err
	}
	defer f.Close()
	return j.readShuffled(ctx, "read 4 KiB at random, cold", threads, mebibytes*perMiB, func(i int) error {
		off := i * (mib / perMiB)
		return checkAt(f, int64(off), content(0, off/mib, mib)[off%mib:][:size], make([]byte, size))
	})
}
