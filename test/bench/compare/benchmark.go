package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/bench/internal/report"
	"dfs/test/bench/internal/testbed"
	"dfs/test/bench/internal/workload"
)

// hangTimeout is added to the duration of a workload. After that time it counts as failed.
const hangTimeout = 10 * time.Minute

// benchmark is a run of some settings on some systems.
type benchmark struct {
	settings  []setting
	systems   []system
	rounds    int
	memoryMiB int
	options   workload.Options
	dir       string
	results   report.Results
}

// run measures all settings. A failure is recorded, and the run goes on with the next turn.
func (b *benchmark) run(ctx context.Context) error {
	failures := 0
	for _, s := range b.settings {
		systems := slices.DeleteFunc(slices.Clone(b.systems), func(sys system) bool { return !sys.fits(s.shapes[0]) })
		if len(systems) == 0 {
			b.leaveOut("the setting "+s.name, errors.New("none of the systems can run in it"))
			continue
		}
		table := &report.Setting{Name: s.name, Title: s.title, Machine: describeMachine(), Options: b.options}
		if s.writerMiB > 0 {
			table.Options.WriterMiB = max(cmp.Or(b.options.WriterMiB, s.writerMiB)/b.options.Shrink, 1)
		}
		for _, sys := range systems {
			table.Systems = append(table.Systems, sys.name)
		}
		b.results.Settings = append(b.results.Settings, table)
		began := time.Now()
		for _, shape := range s.shapes {
			run := b.runShape
			if shape.Eager {
				run = b.runOnNewClusters
			}
			if err := run(ctx, table, s, shape, systems); err != nil {
				return err
			}
		}
		log.Printf("%s took %s", s.name, time.Since(began).Round(time.Second))
		failures += len(table.Failures)
	}
	if failures > 0 {
		return fmt.Errorf("failures: %d; they are listed below the tables", failures)
	}
	return nil
}

// runShape starts all systems, and lets them take turns at each workload. Each round starts with
// another system, so that none always follows the same one.
func (b *benchmark) runShape(ctx context.Context, table *report.Setting, s setting, shape testbed.Shape, systems []system) (err error) {
	targets := b.start(ctx, table, shape, systems)
	defer func() {
		for _, t := range targets {
			err = errors.Join(err, t.close())
		}
	}()
	blockSize := len(s.workloads)
	if s.inBlocks {
		blockSize = 1
	}
	for block := range slices.Chunk(s.workloads, blockSize) {
		b.runRounds(ctx, table, block, targets)
	}
	return context.Cause(ctx)
}

func (b *benchmark) runRounds(ctx context.Context, table *report.Setting, workloads []workload.Workload, targets []*target) {
	for round := range b.rounds {
		for _, w := range workloads {
			for turn := range targets {
				if ctx.Err() == nil && (round == 0 || !w.Once) {
					measure(ctx, table, w, targets[(round+turn)%len(targets)], round)
				}
			}
		}
	}
}

// runOnNewClusters is runShape for workloads that damage their cluster.
func (b *benchmark) runOnNewClusters(ctx context.Context, table *report.Setting, s setting, shape testbed.Shape,
	systems []system,
) (err error) {
	for round := range b.rounds {
		for _, w := range s.workloads {
			for turn := 0; turn < len(systems) && err == nil; turn++ {
				for _, t := range b.start(ctx, table, shape, []system{systems[(round+turn)%len(systems)]}) {
					measure(ctx, table, w, t, round)
					err = t.close()
				}
				err = cmp.Or(err, context.Cause(ctx))
			}
		}
	}
	return err
}

// start starts the systems concurrently, and returns those that are ready.
func (b *benchmark) start(ctx context.Context, table *report.Setting, shape testbed.Shape, systems []system) []*target {
	targets, errs := make([]*target, len(systems)), make([]error, len(systems))
	shape.MemoryMiB = b.memoryMiB
	var starting sync.WaitGroup
	began := time.Now()
	for i, s := range systems {
		starting.Go(func() { targets[i], errs[i] = s.start(ctx, shape, b.dir) })
	}
	starting.Wait()
	log.Printf("%s: start with %d nodes: %.1f s", table.Name, shape.Nodes, time.Since(began).Seconds())
	for i, err := range errs {
		if err != nil && ctx.Err() == nil {
			fail(table, "start of "+systems[i].name, err)
		}
	}
	return slices.DeleteFunc(targets, func(t *target) bool { return t == nil })
}

// measure runs a workload once, and records its figures or its failure.
func measure(ctx context.Context, table *report.Setting, w workload.Workload, t *target, round int) {
	what, began := fmt.Sprintf("%s on %s, round %d", w.Name, t.name, round+1), time.Now()
	figures, err := t.run(ctx, w, table.Options)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		if t.cluster != nil {
			err = errors.Join(err, t.cluster.Recover(ctx))
		}
		fail(table, what, err)
	default:
		table.Add(t.name, figures)
		log.Printf("%s: %s: %.1f s", table.Name, what, time.Since(began).Seconds())
	}
}

// run runs a workload, and waits until its after-effects are over.
func (t *target) run(ctx context.Context, w workload.Workload, o workload.Options) ([]workload.Figure, error) {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout+3*o.Duration)
	defer cancel()
	if t.cluster != nil {
		defer context.AfterFunc(ctx, t.cluster.KillMounts)()
	}
	figures, err := w.Run(ctx, t.Filesystem, o)
	if err != nil {
		return nil, errors.Join(ctx.Err(), err)
	}
	return figures, t.Settle(ctx)
}

func fail(table *report.Setting, what string, err error) {
	log.Printf("%s: %s FAILED: %v", table.Name, what, err)
	table.Failures = append(table.Failures, what+": "+strings.ReplaceAll(err.Error(), "\n", "; "))
}

func describeMachine() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // it never fails
	return fmt.Sprintf("%d processors, %s, Linux %s", runtime.NumCPU(), runtime.GOARCH, unix.ByteSliceToString(name.Release[:]))
}
