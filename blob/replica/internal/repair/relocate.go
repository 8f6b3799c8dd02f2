package repair

import (
	"context"
	"fmt"
	"time"

	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	passPage  = 1024 // blobs read at a time
	passPages = 64   // pages read in one round
	// rebalanceEvery is the shortest time between two looks at how full the disks are. The nodes must
	// first have deleted what was moved away, and reported the free space.
	rebalanceEvery = 15 * time.Minute
	// drainPause is the first pause between passes while a node is drained: an operator waits for it.
	drainPause = 2 * time.Second
	// drainWatch is how long passes are repeated after a drain has begun, even if they find nothing.
	// Transactions that were under way may still add replicas on the node.
	drainWatch = 30 * time.Second
)

// pass is one examination of the whole blob table, to find replicas that are not in the right
// places. The leader makes one when the nodes have changed for which replicas count, when policies have
// changed the zones of blobs, and when some disks are fuller than others. It repeats the pass until that
// finds nothing.
//
// If a node has failed, the pass has three phases, each of which examines the whole table. So the
// blobs with the fewest replicas are repaired first.
type pass struct {
	key      string // Topology.key of the nodes for which the pass is, and Repairer.placed
	first    phase
	phase    phase
	after    fs.BlobID   // the blobs up to here were examined in this phase
	examined uint64      // in all phases
	found    int         // blobs in this phase whose replicas were not in the right places, including those that stay there
	todo     []fs.BlobID // those of them that are still to be repaired
	repaired int         // in all phases
	next     time.Time   // when to examine the table again; zero: the pass is in progress
	// pause is the time until then if some replicas are still not in the right places. It grows while
	// nothing can be done about them.
	pause    time.Duration
	changed  time.Time // when the first pass with this key began
	again    bool      // another pass follows, even if this one finds nothing
	balanced time.Time // when the leader last looked how full the disks are
}

// phase says which blobs are repaired.
type phase uint64

const (
	lastReplica phase = iota // of which one replica is left, or none
	tooFew                   // with too few replicas
	anyBlob
	Phases // the number of phases
)

func (p phase) includes(step *relocation) bool {
	switch p {
	case lastReplica:
		return step.missing && step.good <= 1
	case tooFew:
		return step.missing
	}
	return true
}

// Relocation returns the progress of the last examination of all blobs that this node has made as
// the leader.
func (r *Repairer) Relocation() fs.Relocation {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress
}

// relocate continues the pass, or begins one if that is necessary. It takes the next step for about
// repairsMax blobs whose replicas are not in the right places.
func (r *Repairer) relocate(ctx context.Context, term uint64, t Topology) Result {
	p := &r.pass
	switch key := fmt.Sprint(t.key(), r.placed); {
	case p.key != key:
		r.beginPass(key, t)
	case p.next.IsZero() || len(p.todo) > 0:
	case r.returned && p.found > 0:
		r.beginPass(key, t)
	case time.Now().Before(p.next) || p.found == 0 && !p.again && len(t.excesses()) == 0:
		return Idle
	default:
		r.beginPass(key, t)
	}
	if len(p.todo) == 0 {
		if err := r.examine(t); err != nil {
			r.Log.Warn("the list of blobs cannot be read; the next round tries again", "err", err)
			return Blocked
		}
	}
	rest, repaired := r.repairAll(ctx, term, t, p.todo)
	p.todo, p.repaired = rest, p.repaired+repaired
	return Progressed
}

func (r *Repairer) beginPass(key string, t Topology) {
	p := pass{key: key, first: anyBlob, balanced: r.pass.balanced, changed: r.pass.changed, pause: retryFailedAfter}
	if key != r.pass.key {
		p.changed = time.Now()
	}
	if t.anyDraining() {
		p.pause, p.again = drainPause, time.Since(p.changed) < drainWatch
	}
	if key == r.pass.key && r.pass.repaired == 0 {
		p.pause = min(2*r.pass.pause, rebalanceEvery)
	}
	for _, n := range t {
		if n.keeps {
			continue
		}
		p.first = lastReplica
		if key != r.pass.key {
			r.Log.Info("the replicas of a node are copied to others", "node", n.ID, "state", n.State, "draining", n.Draining)
		}
	}
	p.phase = p.first
	if time.Since(p.balanced) >= rebalanceEvery {
		p.balanced = time.Now()
		excesses := t.excesses()
		for id, n := range t {
			n.excess.Store(excesses[id])
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.postponed) // the pause of a blob that failed in the last pass ends a moment after that of the pass
	r.returned = false
	r.pass, r.progress = p, fs.Relocation{Running: true, Began: fs.TimeOf(time.Now())}
}

// examine reads the next part of the blob table, and notes the blobs in it that are to be repaired
// in this phase. At the end of the table, it begins the next phase or ends the pass.
func (r *Repairer) examine(t Topology) error {
	p, stuck, total := &r.pass, uint64(0), uint64(0)
	more, zones := true, t.zones()
	for n := 0; more && n < passPages && len(p.todo) < repairsMax; n++ {
		var page []state.BlobRecord
		var avoid [][]fs.NodeID // for each blob of the page
		err := r.Meta.View(func(v state.View, _ catalog.Position) error {
			stats, err := v.Stats()
			if err == nil {
				page, err = v.Blobs(p.after, passPage)
			}
			total = stats.Blobs
			avoid = make([][]fs.NodeID, len(page))
			for i := range page {
				if err != nil || !page[i].InStripe() {
					continue
				}
				if step := t.next(&page[i], nil); zones > 1 || step.isStep() || step.missing {
					avoid[i], err = v.StripeNodes(&page[i])
				}
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("read the blob table: %w", err)
		}
		for i := range page {
			if !page[i].Needed() {
				continue
			}
			step := t.next(&page[i], avoid[i])
			if step.isStep() && p.phase.includes(&step) {
				p.todo = append(p.todo, page[i].ID)
			} else if step.missing && p.phase == anyBlob {
				stuck++
			}
		}
		p.examined += uint64(len(page))
		if more = len(page) == passPage; more {
			p.after = page[len(page)-1].ID
		}
	}
	if p.found += len(p.todo) + int(stuck); !more {
		p.endPhase()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Running = p.next.IsZero()
	r.progress.Stuck += stuck
	r.progress.Done = min(float64(p.examined)/float64(max(total, 1)*uint64(Phases-p.first)), 1)
	return nil
}

// endPhase begins the next phase, or ends the pass.
func (p *pass) endPhase() {
	if p.phase++; p.phase < Phases {
		p.after, p.found = fs.BlobID{}, 0
		return
	}
	if p.found == 0 && !p.again {
		p.pause = rebalanceEvery
	}
	p.next = time.Now().Add(p.pause)
}
