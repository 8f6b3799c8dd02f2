package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// failuresMax is how many batches in a row a worker may fail before others are preferred for a while.
const failuresMax = 3

// dispatch takes the jobs from the queue for which nodes are free. The caller must carry out and
// finish the orders, also after an error.
func (r *Repairer) dispatch() (orders []*order, err error) {
	for _, n := range r.nodes {
		n.failing = !r.Pool.CheckHealth(n.NodeInfo) || n.failures >= failuresMax && time.Since(n.failedAt) < retryWorkerAfter
	}
	a := assignment{slots: max(r.RepairParallel/2, 1), rank: r.Pool.RankTargets, reserved: map[*member]urgency{}}
	var seen catalog.Position
	r.queue.remove(func(j *job) (taken bool) {
		id := j.unit()
		if err != nil || !a.mayFit(j) || !r.claim(id) {
			return false
		}
		err = r.Meta.View(func(v state.View, at catalog.Position) error {
			seen = at
			return r.reassess(v, j)
		})
		j.preferStayingSources()
		if err != nil || !j.canGo() || j.unit() != id || !a.mayFit(j) {
			r.release(id)
			return !j.canGo()
		}
		if worker := a.add(j); j.balances {
			r.balancer.move(r.nodes[j.remove[0]], worker, j.blob.Length)
		}
		return true
	})
	for _, b := range a.batches {
		orders = append(orders, newOrder(b, r.term, r.labels.Next(blob.RepairSession, seen, r.term)))
	}
	return orders, err
}

// preferStayingSources leaves out the sources that the job removes, if another one works. A copy that
// stays must be read anyway, to verify it.
func (j *job) preferStayingSources() {
	isSecondChoice := func(n *member) bool { return n.failing || slices.Contains(j.remove, n.ID) }
	if staying := slices.DeleteFunc(slices.Clone(j.sources), isSecondChoice); j.remove != nil && len(staying) > 0 {
		j.sources = staying
	}
}

// diagnose finds the jobs of an order that have failed because their blobs are unreadable. The passes
// then skip these. The leader asks the nodes itself, because its own view of them decides when it
// tries again.
func (r *Repairer) diagnose(ctx context.Context, o *order) {
	for i, j := range o.jobs {
		if err := o.errs[i]; errors.Is(err, errRead) && !j.hasNextWorker(err) || errors.Is(err, errUnconfirmed) {
			r.Diagnose(ctx, j.blob.ID)
		}
	}
}

// finish frees the nodes of an order that has ended, and counts, repeats or postpones its jobs.
func (r *Repairer) finish(ctx context.Context, o *order) {
	o.occupy(-1)
	if w := o.worker; errors.Is(errors.Join(o.errs...), errWorker) {
		w.failures, w.failedAt = w.failures+1, time.Now()
	} else {
		w.failures = 0
	}
	for i, j := range o.jobs {
		r.release(j.unit())
		j.pass.jobs--
		switch err := o.errs[i]; {
		case err == nil:
			r.succeed(j, o.to)
		case ctx.Err() == nil:
			r.fail(j, o.worker, err)
		}
	}
	// An error only leaves the tally out of date, and the next scan reports it.
	_ = r.Meta.View(func(v state.View, _ catalog.Position) (err error) {
		for _, j := range o.jobs {
			err = cmp.Or(err, r.reassess(v, j))
		}
		return err
	})
	for i, j := range o.jobs {
		if o.errs[i] != nil && j.canGo() && r.passes[j.pass.list] == j.pass {
			r.queue.add(j)
		}
	}
}

func (r *Repairer) succeed(j *job, worker fs.NodeID) {
	j.pass.steps++
	r.progress.steps++
	if j.copyTo != nil {
		r.Counters.Repaired.Add(1)
		r.progress.count(j.blob.Length)
		r.Log.Debug("a node has copied a blob", "blob", j.blob.ID.String(), "on", worker, "instead of", j.remove)
	}
}

// hasNextWorker reports whether another worker should try a job that has just failed.
func (j *job) hasNextWorker(err error) bool {
	mayHelp := errors.Is(err, errWorker) || errors.Is(err, errRead) && j.urgency != unreadable
	return mayHelp && len(j.tried)+1 < min(workersMax, len(j.workers)) && !j.balances
}

// fail postpones a job, unless another worker should try it.
func (r *Repairer) fail(j *job, worker *member, err error) {
	if b, _, unknown := neededBlob(r.Meta, j.blob.ID); unknown == nil && b == nil {
		return // it was deleted meanwhile
	}
	if r.Unreadable.Has(j.blob.ID) {
		r.warnings.Do(func() {
			r.Log.Warn("a blob cannot be repaired or moved, because no working node has an intact copy",
				"blob", j.blob.ID.String(), "err", err)
		})
		return
	}
	if j.hasNextWorker(err) {
		j.tried = append(j.tried, worker)
		return
	}
	r.postponed.add(&j.need, err)
	r.progress.failure = fmt.Sprintf("blob %s: %v", j.blob.ID, err)
	r.warnings.Do(func() {
		r.Log.Warn("the replicas of a blob are not in the right places, and the repair failed",
			"blob", j.blob.ID.String(), "err", err)
	})
	if j.pass.list.isSurvey() {
		r.survey.again = true
	}
}
