package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"dfs/fs/retry"
	"dfs/test/bench/internal/testbed"
)

// These workloads take a node away from a cluster with data, so each needs a new one. Rates are in
// links' worth of new copies.
var (
	// Death kills a node.
	Death = Workload{Name: "death", run: (*job).death}
	// Drain empties a node, and then lets it fill again.
	Drain = Workload{Name: "drain", run: (*job).drain}
	// Users compares the work of a mount during the repair after a death with the same work afterwards.
	Users = Workload{Name: "users", run: (*job).users}
)

// fill writes files of 4 MiB. Their number grows with the square of the nodes, so that each node has
// the same part of a repair in every cluster.
func (j *job) fill(ctx context.Context, factor int) error {
	const fileMiB = 4
	return j.Cluster.WithFastLinks(func() error {
		_, err := timeItems(ctx, 4, factor*j.WriterMiB*j.Shape.Nodes*j.Shape.Nodes/fileMiB, func(i int) error {
			_, err := contiguous(0, 0).write(j.path(0, fmt.Sprint(i)), times(ctx, fileMiB))
			return err
		})
		return errors.Join(err, j.commit(ctx), retry.Sleep(ctx, 5*time.Second)) // or the nodes still give way to these writes
	})
}

func (j *job) death(ctx context.Context) error {
	if err := j.fill(ctx, 1); err != nil {
		return err
	}
	return j.timeRepair(ctx, testbed.Death, "repair after a death")
}

func (j *job) drain(ctx context.Context) error {
	if err := j.fill(ctx, 1); err != nil {
		return err
	}
	if err := j.timeRepair(ctx, testbed.Drain, "drain"); err != nil {
		return err
	}
	return j.timeRepair(ctx, testbed.Refill, "fill an empty node")
}

func (j *job) timeRepair(ctx context.Context, e testbed.Event, name string) error {
	r, err := j.Cluster.Disturb(ctx, e)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	} else if err != nil {
		return err
	}
	rate, leader, err := r.Wait(ctx)
	j.report(name, rate/mib/j.linkMiBs(), "links")
	if e == testbed.Death {
		j.reportCost("the leader's traffic meanwhile", leader, "of the mean")
	}
	return err
}

// userMiB is the size of the files of the workload Users.
const userMiB = 32

func (j *job) users(ctx context.Context) error {
	for _, name := range []string{"during", "after"} {
		if _, err := contiguous(0, 0).write(j.path(0, name), times(ctx, userMiB)); err != nil {
			return err
		}
	}
	if err := errors.Join(j.fill(ctx, 4), j.Refresh(ctx, 0)); err != nil {
		return err
	}
	r, err := j.Cluster.Disturb(ctx, testbed.Death)
	if err != nil {
		return err
	}
	during, err := j.timeUser(ctx, "during")
	if err != nil {
		return err
	}
	if done, err := r.IsDone(); done || err != nil {
		return cmp.Or(err, errors.New("the repair has ended before the mount's work; raise -link-size"))
	}
	if _, _, err := r.Wait(ctx); err != nil {
		return err
	}
	usual, err := j.timeUser(ctx, "after")
	j.report("a mount reads during a repair", usual.read/during.read, "of its usual rate")
	j.report("a mount writes during a repair", usual.write/during.write, "of its usual rate")
	j.reportCost("99th percentile of `stat` during a repair", during.stat/usual.stat, "of the usual")
	j.reportCost("99th percentile of `fsync` during a repair", during.fsync/usual.fsync, "of the usual")
	return err
}

// userTimes are in seconds.
type userTimes struct{ read, write, stat, fsync float64 }

func (j *job) timeUser(ctx context.Context, name string) (t userTimes, err error) {
	log, err := os.Create(j.path(0, name+".log"))
	if err != nil {
		return t, err
	}
	defer log.Close() // each write is synced
	var errs [4]error
	t.read, errs[0] = timeThreads(1, func(int) error { return contiguous(0, 0).check(j.path(0, name), times(ctx, userMiB)) })
	t.write, errs[1] = timeThreads(1, func(int) error {
		_, err := contiguous(0, 0).write(j.path(0, name+".new"), times(ctx, userMiB))
		return err
	})
	var fsyncs, stats []float64
	_, errs[2] = j.forDuration(ctx)(func(int) error {
		began := time.Now()
		_, err := log.Write(make([]byte, 4096))
		err = errors.Join(err, log.Sync())
		synced := time.Now()
		_, errs[3] = os.Stat(j.path(1, name+".log")) // the other mount cannot have the new size yet
		fsyncs, stats = append(fsyncs, synced.Sub(began).Seconds()), append(stats, time.Since(synced).Seconds())
		return errors.Join(err, errs[3])
	})
	t.fsync, t.stat = percentile99(fsyncs), percentile99(stats)
	return t, errors.Join(errs[:3]...)
}

func percentile99(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)*99/100]
}
