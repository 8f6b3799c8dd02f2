package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"

	"dfs/fs/retry"
)

// These workloads show what a job loses when a second mount comes near. Each figure is a ratio to the
// same job without that.
var (
	// LiveCopy reads a file while another mount rewrites its blocks at random.
	LiveCopy = Workload{Name: "live-copy", run: (*job).liveCopy}
	// FreshTree lists a tree that another mount has just written.
	FreshTree = Workload{Name: "fresh-tree", Program: "find", run: (*job).freshTree}
	// Neighbour creates and removes trees while another mount syncs once a second.
	Neighbour = Workload{Name: "neighbour", Program: "rm", run: (*job).neighbour}
)

const (
	imageMiB   = 256
	imageBlock = 4 << 10
)

// beside runs work while background runs. The context of background ends when work has returned.
func beside(ctx context.Context, background func(context.Context) error, work func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- background(ctx) }()
	err := work()
	cancel()
	return errors.Join(err, <-ended)
}

// liveCopy compares with a file whose writer has ended, because the many extents slow a reader, too.
func (j *job) liveCopy(ctx context.Context) error {
	var readAfter, readBeside float64
	writesAlone, err := j.rewriteImage(ctx, "ended", func() error { return retry.Sleep(ctx, j.Duration) })
	if err := errors.Join(err, j.commit(ctx), j.Refresh(ctx, 1)); err != nil {
		return err
	}
	if readAfter, err = j.readImage(ctx, "ended"); err != nil {
		return err
	}
	writesBeside, err := j.rewriteImage(ctx, "live", func() (err error) {
		readBeside, err = j.readImage(ctx, "live")
		return err
	})
	j.report("read a file that is being written ÷ afterwards", readBeside/readAfter, "")
	j.report("write that file ÷ without the reader", writesBeside/writesAlone, "")
	j.report("read a file that is being written", readBeside, "MiB/s")
	j.report("write that file", writesBeside, "ops/s")
	return err
}

func (j *job) imageMiB() int { return max(imageMiB/j.Shrink, 1) }

// rewriteImage makes a file, and writes its blocks again in random order. After the duration it also
// runs work. It returns the writes per second during work.
func (j *job) rewriteImage(ctx context.Context, name string, work func() error) (rate float64, err error) {
	if _, err := contiguous(0, 0).write(j.path(0, name), times(ctx, j.imageMiB())); err != nil {
		return 0, err
	}
	f, err := os.OpenFile(j.path(0, name), os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	var writes atomic.Int64
	err = beside(ctx, func(ctx context.Context) (err error) {
		for ; err == nil && ctx.Err() == nil; writes.Add(1) {
			off := rand.N(j.imageMiB()*mib/imageBlock) * imageBlock
			_, err = f.WriteAt(content(0, off/mib, mib)[off%mib:][:imageBlock], int64(off))
		}
		return err
	}, func() error {
		if err := retry.Sleep(ctx, j.Duration); err != nil {
			return err
		}
		before, began := writes.Load(), time.Now()
		err := work()
		rate = float64(max(writes.Load()-before, 1)) / time.Since(began).Seconds()
		return err
	})
	return rate, errors.Join(err, f.Close())
}

// readImage reads through the second mount, for twice the duration at most. It returns MiB/s.
func (j *job) readImage(ctx context.Context, name string) (float64, error) {
	began, read := time.Now(), 0
	err := contiguous(0, 0).check(j.path(1, name), loopWhile(ctx, func(n int) bool {
		read = n
		return n == 0 || n < j.imageMiB() && time.Since(began) < 2*j.Duration
	}))
	return float64(read) / time.Since(began).Seconds(), err
}

func (j *job) freshTree(ctx context.Context) error {
	var took [2]time.Duration
	for i, top := range []string{"stored", "fresh"} {
		files := j.smallTree(top, 2000, 100)
		err := j.writeFiles(files)
		if top == "stored" {
			err = errors.Join(err, j.commit(ctx), j.Refresh(ctx, 1))
		}
		began := time.Now()
		err = errors.Join(err, j.listTree(ctx, 1, top, files))
		took[i] = time.Since(began)
		if err := errors.Join(err, checkFile(j.path(1, files[0].name), files[0].data)); err != nil {
			return err
		}
	}
	j.report("rate of listing a tree at once ÷ when it is stored", took[0].Seconds()/took[1].Seconds(), "")
	return nil
}

// neighbour alternates between the two cases, so that a change in the machine's load meets both.
func (j *job) neighbour(ctx context.Context) error {
	files, log := j.smallTree("tree", 6000, 100), &smallJob{job: j, blocks: blocks{size: 4 << 10, stride: 4 << 10}}
	var creating, removing [2]float64 // seconds: alone, and beside the fsyncs
	for _, i := range []int{0, 1, 1, 0} {
		err := beside(ctx, func(ctx context.Context) (err error) {
			for more := i == 1; more && err == nil; more = retry.Sleep(ctx, time.Second) == nil {
				err = appendAndSync(j.path(1, "log"), content(0, log.written, log.size))
				log.written++
			}
			return err
		}, func() error {
			began := time.Now()
			err := j.storeFiles(files)
			stored := time.Now()
			err = errors.Join(err, j.removeTree(ctx, 0, "tree"))
			creating[i] += stored.Sub(began).Seconds()
			removing[i] += time.Since(stored).Seconds()
			return err
		})
		if err := errors.Join(err, retry.Sleep(ctx, j.Duration)); err != nil { // until the job no longer gives way
			return err
		}
	}
	j.reportCost("time to create a tree beside one fsync a second ÷ alone", creating[1]/creating[0], "")
	j.reportCost("time to remove it beside one fsync a second ÷ alone", removing[1]/removing[0], "")
	return errors.Join(j.Refresh(ctx, 0), log.check(j.path(0, "log"), times(ctx, log.written)))
}
