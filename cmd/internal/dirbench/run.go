package dirbench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Groups are the names of the groups of workloads, in the order in which they run.
var Groups = []string{"tree", "files", "sync", "large", "git", "sql", "build"}

type Options struct {
	Dir       string        // where the files are made
	Groups    []string      // empty: all
	Files     int           // in the tree, and per thread in the workloads of the group "files"
	FileBytes int64         // size of the large file
	Duration  time.Duration // of each workload that is repeated for a fixed time
	// DropCaches empties the kernel's cache before cold reads. If it is nil, they may be cached.
	DropCaches func()
}

type Result struct {
	Group string
	Name  string
	Rate  float64 // per second
	Unit  string  // of Rate
	// P99Millis is a time within which 99 of 100 operations ended; 0 if they were not timed one by
	// one.
	P99Millis float64 `json:",omitempty"`
}

type bench struct {
	Options
	ctx    context.Context
	dir    string
	report func(Result)
	group  string
}

// Run runs the workloads and reports each result. It stops at the first error.
func Run(ctx context.Context, o Options, report func(Result)) (err error) {
	dir, err := os.MkdirTemp(o.Dir, "bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &bench{Options: o, ctx: ctx, dir: dir, report: report}
	run := map[string]func() error{"tree": b.tree, "files": b.files, "sync": b.sync, "large": b.large, "git": b.git,
		"sql": b.sqlite, "build": b.build}
	for _, group := range Groups {
		if len(o.Groups) > 0 && !slices.Contains(o.Groups, group) {
			continue
		}
		b.group = group
		if err := run[group](); err != nil {
			return fmt.Errorf("%s: %w", group, err)
		}
	}
	return nil
}

func (b *bench) once(name, unit string, n float64, work func() error) error {
	if err := b.ctx.Err(); err != nil {
		return err
	}
	began := time.Now()
	if err := work(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	b.report(Result{Group: b.group, Name: name, Rate: n / time.Since(began).Seconds(), Unit: unit})
	return nil
}

// errWrong means that the filesystem has returned something else than it was given.
var errWrong = errors.New("wrong result")

// checkCount returns an error unless a count is as expected.
func checkCount(what string, got, want int64) error {
	if got != want {
		return fmt.Errorf("%w: %d %s instead of %d", errWrong, got, what, want)
	}
	return nil
}

// checkData returns an error unless a file has returned the expected data.
func checkData(path string, got, want []byte) error {
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: %s has other bytes than were written", errWrong, path)
	}
	return nil
}

// cool prepares cold reads. It syncs only the measured filesystem, because sync(2) would wait for
// every mount of the machine.
func (b *bench) cool() error {
	dir, err := os.Open(b.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", b.dir, err)
	}
	if b.DropCaches != nil {
		b.DropCaches()
	}
	return nil
}

// threads runs op in several goroutines: n times in each or, if n is 0, for Duration and at least
// once. op gets the number of the goroutine and that of the repetition.
func (b *bench) threads(name string, threads, n int, op func(thread, i int) error) error {
	type times struct {
		each []time.Duration
		err  error
	}
	if err := b.ctx.Err(); err != nil {
		return err
	}
	done := make(chan times, threads)
	began := time.Now()
	for thread := range threads {
		go func() {
			var t times
			for i := 0; t.err == nil && (i < max(n, 1) || n == 0 && time.Since(began) < b.Duration); i++ {
				start := time.Now()
				t.err = op(thread, i)
				t.each = append(t.each, time.Since(start))
			}
			done <- t
		}()
	}
	var all []time.Duration
	var failed error
	for range threads {
		t := <-done
		all, failed = append(all, t.each...), errors.Join(failed, t.err)
	}
	took := time.Since(began)
	if failed != nil {
		return fmt.Errorf("%s: %w", name, failed)
	}
	slices.Sort(all)
	if threads > 1 {
		name = fmt.Sprintf("%s, %d threads", name, threads)
	}
	b.report(Result{Group: b.group, Name: name, Rate: float64(len(all)) / took.Seconds(), Unit: "ops/s",
		P99Millis: float64(all[len(all)*99/100].Microseconds()) / 1000})
	return nil
}
