package repair

import (
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	passPage  = 256 // blobs read at a time
	passPages = 16  // pages of a pass between two dispatches
	// freeScan is how long a pass may read the metadata without having to rest afterwards.
	freeScan = 100 * time.Millisecond
	// recountAfter is the age at which a pass over a list starts again, even if it has work left. More
	// urgent blobs may have joined the list.
	recountAfter = time.Minute
)

// list names blobs that the metadata can enumerate without a look at the others.
type list struct {
	kind listKind
	node fs.NodeID // for blobsOfNode
}

type listKind int

const (
	blobsOfNode listKind = iota // which is down or draining
	underReplicatedBlobs
	misplacedBlobs
	rezonedBlobs // survey.rezoned
	allBlobs
)

// isSurvey reports whether the list's pass takes the blobs that are in none of the watched lists.
func (l list) isSurvey() bool { return l.kind == rezonedBlobs || l.kind == allBlobs }

func (r *Repairer) page(v state.View, l list, after fs.BlobID) ([]state.BlobRecord, error) {
	switch l.kind {
	case blobsOfNode:
		return v.BlobsOn(l.node, after, passPage)
	case underReplicatedBlobs:
		return v.UnderReplicatedRecords(after, passPage)
	case misplacedBlobs:
		return v.Misplaced(after, passPage)
	case rezonedBlobs:
		return r.survey.rezonedPage(v, after)
	}
	return v.Blobs(after, passPage)
}

// lists returns the lists that are watched all the time.
func (t Topology) lists() []list {
	lists := []list{{kind: underReplicatedBlobs}, {kind: misplacedBlobs}}
	for id, n := range t {
		if n.isLeaving() {
			lists = append(lists, list{blobsOfNode, id})
		}
	}
	return lists
}

// listOf returns the one list whose pass counts and queues a blob. The blob may be in others, too.
func (t Topology) listOf(b *state.BlobRecord) list {
	for _, id := range b.Replicas {
		if n := t[id]; n != nil && n.isLeaving() {
			return list{blobsOfNode, id}
		}
	}
	switch {
	case b.UnderReplicated:
		return list{kind: underReplicatedBlobs}
	case b.Misplaced:
		return list{kind: misplacedBlobs}
	}
	return list{kind: allBlobs}
}

// pass takes one step for each blob of a list. Its first scan counts the needs, and queues blobs until
// the queue of their urgency is full. For each full queue, a further scan goes on from there.
type pass struct {
	list    list
	began   time.Time
	reading time.Duration // what the first scan took

	first  *fs.BlobID            // the first scan goes on after this blob; nil: it has ended
	resume [urgencies]*fs.BlobID // the same for the further scans
	jobs   int                   // queued or in flight
	steps  int                   // that have succeeded

	tally   tally               // by the first scan, and the steps since
	earlier tally               // of the pass before, which is shown during the first scan
	stored  map[fs.NodeID]int64 // bytes of the list's blobs on each node, by the first scan
}

func newPass(l list) *pass {
	return &pass{list: l, began: time.Now(), first: new(fs.BlobID), stored: map[fs.NodeID]int64{}}
}

// shown returns the best tally that there is.
func (p *pass) shown() tally {
	if p.first != nil && p.earlier != (tally{}) {
		return p.earlier
	}
	return p.tally
}

func (p *pass) hasWork() bool { return p.jobs > 0 || p.resume != [urgencies]*fs.BlobID{} }

func (p *pass) hasEnded() bool { return p.first == nil && !p.hasWork() }

// isStale reports whether the next pass over a list is due. A long list for which nothing can be done
// takes 2 to 10 % of a processor.
func (p *pass) isStale() bool {
	age, cost := time.Since(p.began), max(p.reading-freeScan, 0)
	switch {
	case p.first != nil:
		return false
	case p.hasWork():
		return age >= max(recountAfter, 10*cost)
	case p.steps > 0:
		return age >= 4*cost
	}
	return age >= min(50*cost, max(recountAfter, 10*cost))
}

// advance reads the next page of a pass. It returns false if there is none, or no room for its blobs.
func (r *Repairer) advance(p *pass) (more bool, err error) {
	if p.first != nil {
		return true, r.count(p)
	}
	for u := range urgencies {
		if p.resume[u] != nil && r.queue.hasRoom(u) {
			p.resume[u], err = r.scan(p, *p.resume[u], func(_ *state.BlobRecord, n *need) {
				if n.canGo() && n.urgency == u {
					r.queue.add(&job{need: *n, pass: p})
				}
			})
			return true, err
		}
	}
	return false, nil
}

// count continues the first scan.
func (r *Repairer) count(p *pass) (err error) {
	began := time.Now()
	p.first, err = r.scan(p, *p.first, func(b *state.BlobRecord, n *need) {
		for _, id := range b.Replicas {
			p.stored[id] += int64(b.Length)
		}
		switch p.tally.add(n, 1); {
		case !n.canGo() || r.paused || p.resume[n.urgency] != nil:
		case r.queue.hasRoom(n.urgency):
			r.queue.add(&job{need: *n, pass: p})
		default:
			p.resume[n.urgency] = new(blob.JustBelow(b.ID))
		}
	})
	p.reading += time.Since(began)
	if p.first == nil && p.list.kind == allBlobs && r.balancer.plan(r.nodes, p.stored, r.survey.byZone) {
		p.resume[unbalanced], r.survey.uneven = new(fs.BlobID), true
	}
	return err
}

// scan visits the needed blobs of a page. It returns where the scan goes on, or nil at the end.
func (r *Repairer) scan(p *pass, after fs.BlobID, visit func(*state.BlobRecord, *need)) (next *fs.BlobID, err error) {
	next = &after
	err = r.Meta.View(func(v state.View, _ catalog.Position) error {
		page, err := r.page(v, p.list, after)
		if err != nil {
			return err
		}
		r.Examined += len(page)
		for i := range page {
			n, err := r.needIn(v, p, &page[i])
			if err != nil {
				return err
			}
			if after = page[i].ID; page[i].Needed() {
				visit(&page[i], &n)
			}
		}
		if len(page) < passPage {
			next = nil
		}
		return nil
	})
	return next, err
}

// needIn returns the need of a blob, as far as it concerns a pass.
func (r *Repairer) needIn(v state.View, p *pass, b *state.BlobRecord) (need, error) {
	if l := r.nodes.listOf(b); l != p.list && !(l.isSurvey() && p.list.isSurvey()) {
		return need{}, nil
	}
	n, err := r.nodes.assess(v, b)
	if n.balances && p.list.kind != allBlobs {
		n.workers = nil
	}
	n.postponed = n.isStep() && r.postponed.has(&n)
	n.damaged = n.isStep() && r.Unreadable.Has(b.ID)
	return n, err
}

// reassess brings the need of a job, and the tally of its pass, up to date.
func (r *Repairer) reassess(v state.View, j *job) error {
	j.pass.tally.add(&j.need, -1)
	defer j.pass.tally.add(&j.need, 1)
	b, _, err := v.BlobRecord(j.blob.ID)
	if j.need = (need{}); err == nil {
		j.need, err = r.needIn(v, j.pass, &b)
	}
	return err
}
