package repair

import (
	"cmp"
	"slices"

	"dfs/blob/replica/internal/work"
	"dfs/fs"
)

// queueMax is about how many blobs of one urgency wait in memory.
const queueMax = 4096

// job is a blob that waits for a step, or takes one.
type job struct {
	need
	pass  *pass
	tried []*member // workers that have failed
}

// bytes returns how much data the step reads. The check of a last replica reads all of it.
func (j *job) bytes() int {
	if j.copyTo == nil && j.blob.Wanted > 1 {
		return 0
	}
	return int(j.blob.Length)
}

// unit returns the id that the job claims. The blobs of a stripe take their steps one after the other,
// because they must not choose the same node.
func (j *job) unit() fs.BlobID { return cmp.Or(j.blob.Stripe, j.blob.ID) }

// queue has the waiting jobs by urgency. It keeps pass.jobs up to date.
type queue [urgencies][]*job

func (q *queue) hasRoom(u urgency) bool { return len(q[u]) < queueMax }

func (q *queue) isEmpty() bool {
	return !slices.ContainsFunc(q[:], func(jobs []*job) bool { return len(jobs) > 0 })
}

func (q *queue) add(j *job) {
	j.pass.jobs++
	q[j.urgency] = append(q[j.urgency], j)
}

// remove offers each job to take, the most urgent first, and removes those for which it returns true.
func (q *queue) remove(take func(*job) bool) {
	for u := range q {
		q[u] = slices.DeleteFunc(q[u], func(j *job) bool {
			taken := take(j)
			if taken {
				j.pass.jobs--
			}
			return taken
		})
	}
}

// batch is the jobs of one task.
type batch struct {
	source *member // nil: see need.sources
	worker *member
	jobs   []*job
	bytes  int
}

func (b *batch) accepts(j *job) bool {
	return len(b.jobs) < work.MovesMax && b.bytes+j.bytes() <= fs.BlobMax &&
		(b.source == nil && len(j.sources) == 0 || slices.Contains(j.sources, b.source)) &&
		slices.Contains(j.workers, b.worker) && !slices.Contains(j.tried, b.worker)
}

// occupy takes a slot of both nodes, or frees it if n is -1.
func (b *batch) occupy(n int) {
	if b.worker.running += n; b.source != nil {
		b.source.sending += n
	}
}

// assignment fills the free slots of the nodes with batches. It gets the most urgent jobs first.
type assignment struct {
	slots   int                               // for each node: as a source, and as a worker
	rank    func([]fs.NodeInfo) []fs.NodeInfo // chooses among equally busy workers
	batches []*batch
	// reserved has the sources of jobs that wait for a worker. They serve no less urgent job, which
	// would take the slot that the urgent one needs next.
	reserved map[*member]urgency
}

// mayFit reports whether a job can begin now. If only a worker is lacking, it reserves the sources.
func (a *assignment) mayFit(j *job) bool {
	if a.openBatch(j) != nil {
		return true
	}
	if len(j.sources) > 0 && a.idlestSources(j) == nil {
		return false
	}
	if a.idlestWorkers(j) != nil {
		return true
	}
	for _, n := range j.sources {
		if _, ok := a.reserved[n]; !ok {
			a.reserved[n] = j.urgency
		}
	}
	return false
}

// add puts a job for which mayFit is true into a batch, and returns its worker.
func (a *assignment) add(j *job) *member {
	b := a.openBatch(j)
	if b == nil {
		b = &batch{worker: a.best(a.idlestWorkers(j))}
		if len(j.sources) > 0 {
			b.source = slices.MinFunc(a.idlestSources(j), func(x, y *member) int { return cmp.Compare(x.sent, y.sent) })
			b.source.sent++
		}
		b.occupy(1)
		a.batches = append(a.batches, b)
	}
	j.pass.jobs++
	b.jobs, b.bytes = append(b.jobs, j), b.bytes+j.bytes()
	return b.worker
}

func (a *assignment) openBatch(j *job) *batch {
	for _, b := range a.batches {
		if b.jobs[0].urgency == j.urgency && b.accepts(j) {
			return b
		}
	}
	return nil
}

func (a *assignment) idlestSources(j *job) []*member {
	return a.idlest(j.sources, nil, func(n *member) int {
		if u, ok := a.reserved[n]; ok && u < j.urgency {
			return a.slots
		}
		return n.sending
	})
}

func (a *assignment) idlestWorkers(j *job) []*member {
	return a.idlest(j.workers, j.tried, func(n *member) int { return n.running })
}

// idlest returns the least busy nodes with a free slot. Failing nodes count only if there are no
// others, and those in tried are taken for failing.
func (a *assignment) idlest(nodes, tried []*member, busy func(*member) int) (list []*member) {
	isSound := func(n *member) bool { return !n.failing && !slices.Contains(tried, n) }
	anySound, least := slices.ContainsFunc(nodes, isSound), a.slots-1
	for _, n := range nodes {
		if load := busy(n); load <= least && (!anySound || isSound(n)) {
			if load < least {
				list, least = nil, load
			}
			list = append(list, n)
		}
	}
	return list
}

func (a *assignment) best(nodes []*member) *member {
	infos := make([]fs.NodeInfo, len(nodes))
	for i, n := range nodes {
		infos[i] = n.NodeInfo
	}
	slices.SortFunc(infos, func(x, y fs.NodeInfo) int { return cmp.Compare(x.ID, y.ID) })
	id := a.rank(infos)[0].ID
	return nodes[slices.IndexFunc(nodes, func(n *member) bool { return n.ID == id })]
}
