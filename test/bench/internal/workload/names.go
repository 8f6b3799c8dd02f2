package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

// In these workloads, several mounts change directories at the same time.
var (
	// SharedDirectory creates small files in one directory, like the IO500's mdtest-hard.
	SharedDirectory = Workload{Name: "shared-dir", run: (*job).sharedDirectory}
	// OwnDirectories creates the same files in a directory for each mount.
	OwnDirectories = Workload{Name: "own-dirs", run: (*job).ownDirectories}
	// Queue passes jobs from one mount to another through a directory.
	Queue = Workload{Name: "queue", run: (*job).queue}
)

const (
	createdFileBytes = 3901 // as in mdtest-hard
	jobBytes         = 1000
)

func (j *job) sharedDirectory(ctx context.Context) error {
	counts, err := j.create(ctx, "create in one directory", func(int) string { return "" })
	if err != nil {
		return err
	}
	j.report("one directory: the slowest mount", float64(slices.Min(counts)*len(counts))/float64(sum(counts)), "of an equal share")
	return nil
}

func (j *job) ownDirectories(ctx context.Context) error {
	dir := func(mount int) string { return fmt.Sprint("of", mount) }
	for mount := range j.Mounts {
		if err := os.Mkdir(j.path(mount, dir(mount)), 0o755); err != nil {
			return err
		}
	}
	_, err := j.create(ctx, "create in a directory for each mount", dir)
	return err
}

// create lets all mounts create files, and returns how many each has made. It checks the number of
// files, and the contents of a sample.
func (j *job) create(ctx context.Context, figure string, dir func(mount int) string) ([]int, error) {
	name := func(mount, n int) string { return fmt.Sprintf("%s/%d-%d", dir(mount), mount, n) }
	counts, seconds, err := j.onAllMounts(func(mount int) (int, error) {
		return j.forDuration(ctx)(func(n int) error {
			return os.WriteFile(j.path(mount, name(mount, n)), content(mount, n, createdFileBytes), 0o644)
		})
	})
	if err != nil {
		return nil, err
	}
	j.report(figure, float64(sum(counts))/seconds, "files/s")
	entries := map[string]int{}
	for mount, count := range counts {
		entries[dir(mount)] += count
	}
	err = j.checkEntries(ctx, entries)
	for mount, count := range counts {
		for n := 0; n < count && err == nil; n += count/10 + 1 {
			err = checkFile(j.path(0, name(mount, n)), content(mount, n, createdFileBytes))
		}
	}
	return counts, err
}

// checkEntries checks how many entries some directories have, through a fresh mount.
func (j *job) checkEntries(ctx context.Context, want map[string]int) error {
	if err := j.Refresh(ctx, 0); err != nil {
		return err
	}
	for dir, count := range want {
		entries, err := os.ReadDir(j.path(0, dir))
		if err != nil {
			return err
		}
		if err := wrong("entries in "+j.path(0, dir), len(entries), count); err != nil {
			return err
		}
	}
	return nil
}

// queue has a producer that writes each job and renames it into the queue, and a consumer that lists
// the queue, and reads and removes each job. The time ends when the queue is empty.
func (j *job) queue(ctx context.Context) error {
	if err := errors.Join(os.Mkdir(j.path(0, "drafts"), 0o755), os.Mkdir(j.path(0, "queue"), 0o755)); err != nil {
		return err
	}
	var produced, consumed int
	var closed atomic.Bool
	seconds, err := timeThreads(2, func(mount int) (err error) {
		if mount == 1 {
			consumed, err = j.consume(ctx, &closed)
			return err
		}
		defer closed.Store(true)
		produced, err = j.forDuration(ctx)(func(n int) error {
			draft := j.path(0, fmt.Sprint("drafts/", n))
			return errors.Join(os.WriteFile(draft, content(0, n, jobBytes), 0o644), os.Rename(draft, j.path(0, fmt.Sprint("queue/", n))))
		})
		return err
	})
	if err != nil {
		return err
	}
	j.report("job queue", float64(consumed)/seconds, "jobs/s")
	return errors.Join(wrong("jobs", consumed, produced), j.checkEntries(ctx, map[string]int{"drafts": 0, "queue": 0}))
}

// consume takes jobs until the queue is closed and empty, and returns their number.
func (j *job) consume(ctx context.Context, closed *atomic.Bool) (consumed int, err error) {
	for ctx.Err() == nil {
		last := closed.Load()
		jobs, err := os.ReadDir(j.path(1, "queue"))
		if err != nil || last && len(jobs) == 0 {
			return consumed, err
		}
		for _, entry := range jobs {
			n, err := strconv.Atoi(entry.Name())
			if err != nil {
				return 0, fmt.Errorf("%w: the queue has an entry %q", ErrWrong, entry.Name())
			}
			path := j.path(1, "queue/"+entry.Name())
			if err := errors.Join(ctx.Err(), checkFile(path, content(0, n, jobBytes)), os.Remove(path)); err != nil {
				return 0, err
			}
			consumed++
		}
		if len(jobs) == 0 {
			time.Sleep(5 * time.Millisecond)
		}
	}
	return 0, ctx.Err()
}
