package age

import (
	"fmt"
	"slices"
	"time"

	"dfs/test/age/internal/curve"
	"dfs/test/age/internal/team"
	"dfs/test/must"
)

// This file measures what each piece of work costs.

const (
	// backgroundMiB is the least disk traffic that the test records for a task. Automatic snapshots,
	// the trash and garbage collection can write this much even if the task writes nothing.
	backgroundMiB = 4
	// backlogAge is how long the leader keeps small synced writes in the metadata, before it moves them
	// to blobs; see blob/compact.
	backlogAge = 5 * time.Second
	// calmSpan is how long the test watches a cluster to see whether it is idle. The kernel reports
	// processor time in steps of 10 ms, so the span must be much longer than that.
	calmSpan = 300 * time.Millisecond
)

// usage is what a cluster has used. The methods of life with the same names explain the fields.
type usage struct {
	cpu, outsideCPU                     time.Duration
	allTraffic, logTraffic, blobTraffic float64
}

func (l *life) usage() usage {
	return usage{l.cpu(), l.outsideCPU(), l.allTraffic(), l.logTraffic(), l.blobTraffic()}
}

func (u usage) minus(v usage) usage {
	return usage{u.cpu - v.cpu, u.outsideCPU - v.outsideCPU,
		u.allTraffic - v.allTraffic, u.logTraffic - v.logTraffic, u.blobTraffic - v.blobTraffic}
}

// measure returns what each cluster uses during a call.
func (r *trial) measure(call func()) map[*life]usage {
	used := r.usages()
	call()
	for l, before := range used {
		used[l] = l.usage().minus(before)
	}
	return used
}

func (r *trial) usages() map[*life]usage {
	all := map[*life]usage{}
	for _, l := range r.lives {
		all[l] = l.usage()
	}
	return all
}

// job is work in one cluster. It runs on a goroutine of its own, so it must not end the test.
type job func(*life) error

// together runs a job in all clusters at once, and returns the processor time and disk traffic of
// each. It reads a cluster's counters as soon as that cluster finishes. So the result leaves out
// the background work that a fast cluster does while a slower one still runs the job.
func (r *trial) together(work job) map[*life]usage {
	type result struct {
		life *life
		err  error
	}
	used := r.usages()
	results := make(chan result, len(r.lives))
	for _, l := range r.lives {
		go func() { results <- result{l, work(l)} }()
	}
	var errs []error
	for range r.lives {
		ended := <-results
		errs = append(errs, ended.err)
		if ended.err == nil {
			used[ended.life] = ended.life.usage().minus(used[ended.life])
		}
	}
	must.Succeed(r, errs...)
	return used
}

func (r *trial) measureDay(day func()) {
	for l, used := range r.measure(day) {
		l.record("whole day, processor seconds", curve.Mean, used.cpu.Seconds())
		l.record("whole day, disk MiB", curve.Mean, used.allTraffic/mib)
	}
}

// measureJob runs a job in all clusters, and records its disk traffic and processor time. summary
// says how to reduce the processor times of the compared days to one value.
func (r *trial) measureJob(name string, summary curve.Summary, work job) map[*life]usage {
	r.awaitCalm()
	all := r.together(work)
	for l, used := range all {
		l.recordJob(name, summary, used.cpu, used.logTraffic+used.blobTraffic)
	}
	return all
}

func (l *life) recordJob(name string, summary curve.Summary, cpu time.Duration, traffic float64) {
	l.record(name+", disk MiB", curve.Least, max(backgroundMiB, traffic/mib))
	l.record(name+", processor seconds", summary, cpu.Seconds())
}

func (r *trial) measureTask(task team.Task) {
	r.awaitCalm()
	for l, used := range r.together(func(l *life) error { return l.work(task) }) {
		traffic := used.logTraffic
		if !task.OnlyMetadata {
			traffic += used.blobTraffic
		}
		l.recordJob(task.Name, curve.Least, used.cpu, traffic)
	}
	if r.isCompared() && task.SyncsMuch {
		time.Sleep(backlogAge)
	}
}

// measureCopy is for a command that does much of the work itself, or has the mirror do it.
func (r *trial) measureCopy(name string, summary curve.Summary, work job) {
	for l, used := range r.measureJob(name, summary, work) {
		l.record(name+", processor seconds outside", summary, used.outsideCPU.Seconds())
	}
}

// awaitCalm lets background work end on the compared days, so that the next job does not pay for it.
func (r *trial) awaitCalm() {
	if !r.isCompared() {
		return
	}
	must.Happen(r, taskTimeout, "the clusters come to rest", func() bool {
		for _, used := range r.measure(func() { time.Sleep(calmSpan) }) {
			if used.cpu > calmSpan/3 {
				return false
			}
		}
		return true
	})
}

// measureNewVoters lets a new node join each cluster, one cluster after the other. Two nodes that
// joined at once would compete for the processors, which would shrink the ratio of their times.
// The order of the clusters changes each day.
func (r *trial) measureNewVoters() {
	lives := slices.Clone(r.lives)
	if r.day%2 == 1 {
		slices.Reverse(lives)
	}
	for _, l := range lives {
		r.awaitCalm()
		l.measureNewVoter()
	}
}

// measureNewVoter lets a node join until it has all metadata, and removes it. Its reserve leaves no
// space for blobs, so the others' data stays where it is.
func (l *life) measureNewVoter() {
	c := l.cluster
	wanted := must.Get(c.Status(c.Leader())).Commit
	n := c.Add()
	n.Flags = []string{"--reserve", fmt.Sprint(diskBytes)}
	began := time.Now()
	n.Start()
	must.Happen(l, taskTimeout, fmt.Sprintf("a new node of the %s cluster has the metadata", l.role), func() bool {
		s, err := c.Status(n)
		return err == nil && s.Applied >= wanted
	})
	l.record("new voter, seconds", curve.Mean, time.Since(began).Seconds())
	l.record("new voter, processor seconds", curve.Mean, n.CPU().Seconds())
	c.Remove(n)
	c.WaitFormed(3)
}
