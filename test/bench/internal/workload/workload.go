// Package workload has the work that is timed on a filesystem. A workload uses ordinary system calls
// and programs on one or several mounts, and knows nothing of the filesystem below.
//
// Each workload checks what it has read or written. It returns either figures or an error, so a
// filesystem cannot get a good figure by losing data. Checks of written data read through a fresh mount.
//
// Caveat: a workload cannot be cancelled while a system call hangs. Kill the mount's process then.
package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/test/bench/internal/testbed"
)

// ErrWrong means that the filesystem has returned other data or names than it was given.
var ErrWrong = errors.New("wrong result")

// Workload is a piece of work, with its preparation and its check.
type Workload struct {
	Name    string
	Program string // must be on the PATH; empty: none
	Once    bool   // it needs a new cluster, so it runs first and in the first round only
	run     func(*job, context.Context) error
}

// Filesystem is what a workload runs on.
type Filesystem struct {
	// Mounts has the same directory of the filesystem as each mount shows it.
	Mounts []string
	// Refresh makes sure that a mount has nothing cached. It is called concurrently for different mounts.
	Refresh func(ctx context.Context, mount int) error
	// Settle waits until earlier work no longer uses the network or the disk.
	Settle func(ctx context.Context) error
	// Received counts the bytes that the network has brought to a mount. It may be nil.
	Received func(mount int) (uint64, error)
	// Usage says what the filesystem's processes have used. It may be nil.
	Usage func() (testbed.Usage, error)
	// LocalDir is a directory on the disk that has all copies of the data. It may be empty.
	LocalDir string
	// Unordered says that the order in which files are written does not affect how they are stored. Many
	// threads then write the files that a workload reads, which saves time.
	Unordered bool
	// Shape describes the network. It matters only if its links are limited.
	Shape testbed.Shape
	// Cluster lets a workload take nodes away. It is nil for a filesystem that was mounted already.
	Cluster *testbed.Cluster
}

// Options give the sizes of the workloads.
type Options struct {
	Duration   time.Duration // of each workload that runs for a fixed time
	Files      int           // for "dfs bench"
	LargeMiB   int           // size of the large file of "dfs bench" and fio
	WriterMiB  int           // what each mount writes where the links are limited
	Shrink     int           // divides the size of the tree and of the dataset; at least 1
	DfsProgram string        `json:"-"` // runs "dfs bench"
}

// Figure is a measured value.
type Figure struct {
	Name, Unit    string
	Value         float64
	LowerIsBetter bool
}

// job is one run of a workload.
type job struct {
	Filesystem
	Options
	dir     string // name of its directory in each mount
	figures []Figure
}

// Run runs the workload in a new directory. It leaves the files there, because a filesystem that
// deletes them in the background would disturb the next measurement.
func (w Workload) Run(ctx context.Context, on Filesystem, o Options) ([]Figure, error) {
	dir, err := os.MkdirTemp(on.Mounts[0], w.Name+"-")
	if err != nil {
		return nil, err
	}
	j := &job{Filesystem: on, Options: o, dir: filepath.Base(dir)}
	if err := w.run(j, ctx); err != nil {
		return nil, err
	}
	return j.figures, nil
}

// path returns the path of one of the job's files in a mount.
func (j *job) path(mount int, name string) string { return filepath.Join(j.Mounts[mount], j.dir, name) }

func (j *job) report(name string, value float64, unit string) {
	j.figures = append(j.figures, Figure{Name: name, Unit: unit, Value: value})
}

func (j *job) reportCost(name string, value float64, unit string) {
	j.figures = append(j.figures, Figure{Name: name, Unit: unit, Value: value, LowerIsBetter: true})
}

// commit waits until the servers have stored what the first mount has written.
func (j *job) commit(ctx context.Context) error {
	return errors.Join(testbed.SyncFilesystem(j.path(0, "")), j.Settle(ctx))
}

// loop calls step with 0, 1, 2 and so on, up to the first error. It returns the number of calls.
type loop func(step func(n int) error) (int, error)

func loopWhile(ctx context.Context, more func(n int) bool) loop {
	return func(step func(n int) error) (n int, err error) {
		for ; err == nil && more(n); n++ {
			err = errors.Join(ctx.Err(), step(n))
		}
		return n, err
	}
}

func times(ctx context.Context, count int) loop {
	return loopWhile(ctx, func(n int) bool { return n < count })
}

// forDuration returns a loop that ends when the duration is over, counted from now.
func (j *job) forDuration(ctx context.Context) loop {
	end := time.Now().Add(j.Duration)
	return loopWhile(ctx, func(n int) bool { return n == 0 || time.Now().Before(end) })
}

// onAllMounts runs work on all mounts at once. It returns the counts that work has returned, and the
// seconds until the last mount was done.
func (j *job) onAllMounts(work func(mount int) (int, error)) (counts []int, seconds float64, err error) {
	counts = make([]int, len(j.Mounts))
	seconds, err = timeThreads(len(counts), func(mount int) (err error) {
		counts[mount], err = work(mount)
		return err
	})
	return counts, seconds, err
}

// timeThreads runs work in several threads, and returns the seconds until the last one was done.
func timeThreads(threads int, work func(thread int) error) (seconds float64, err error) {
	var group errgroup.Group
	began := time.Now()
	for thread := range threads {
		group.Go(func() error { return work(thread) })
	}
	err = group.Wait()
	return time.Since(began).Seconds(), err
}

// timeItems calls work for each number below n. The threads take the numbers in turn.
func timeItems(ctx context.Context, threads, n int, work func(i int) error) (seconds float64, err error) {
	return timeThreads(threads, func(thread int) (err error) {
		for i := thread; i < n && err == nil; i += threads {
			err = errors.Join(ctx.Err(), work(i))
		}
		return err
	})
}

// writers returns how many threads write a workload's input, if the order of n threads is wanted.
func (j *job) writers(n int) int {
	if j.Unordered {
		return 32
	}
	return n
}

func sum(counts []int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}

func wrong(what string, got, want int) error {
	if got == want {
		return nil
	}
	return fmt.Errorf("%w: %d %s instead of %d", ErrWrong, got, what, want)
}
