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
	// rebalanceEvery is the minimum time between two computations of the nodes' excess. The nodes
	// must first delete the replicas that were moved away, and report their new free space.
	rebalanceEvery = 15 * time.Minute
	// drainPause is the initial pause between passes during a drain. It is short because an
	// operator waits.
	drainPause = 2 * time.Second
	// drainWatch is how long passes are repeated after a drain has begun, even if they find
	// nothing, because in-flight transactions may still add replicas on the node.
	drainWatch = 30 * time.Second
)

// pass is one scan of the whole blob table for replicas that should move. The leader starts one
// when the Topology or the zones of policies have changed, or when disk usage is uneven. It repeats
// the pass until one finds nothing.
//
// If a node has failed, the pass scans the table in three phases, so that the blobs with the fewest
// replicas are repaired first.
type pass struct {
	key      string // Topology.key and Repairer.placed when the pass began
	first    phase
	phase    phase
	after    fs.BlobID   // the blobs up to here were examined in this phase
	examined uint64      // in all phases
	found    int         // blobs that need a step in this phase, including stuck ones
	todo     []fs.BlobID // found, and not repaired yet
	repaired int         // in all phases
	next     time.Time   // when to examine the table again; zero: the pass is in progress
	// pause is the delay of the next pass if this one finds work. It doubles while no step
	// succeeds.
	pause    time.Duration
	changed  time.Time // when the first pass with this key began
	again    bool      // another pass follows, even if this one finds nothing
	balanced time.Time // when the nodes' excess was last computed
}

// phase selects the blobs that a scan repairs.
type phase uint64

const (
	lastReplica phase = iota // blobs with at most one replica
	tooFew                   // under-replicated blobs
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

// Relocation returns the progress of the last pass. Any goroutine may call it.
func (r *Repairer) Relocation() fs.Relocation {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress
}

// relocate continues the pass, or begins one if it is due. It takes one step for about repairsMax
// blobs.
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
	clear(r.postponed) // or they would stay postponed until just after this pass
	r.returned = false
	r.pass, r.progress = p, fs.Relocation{Running: true, Began: fs.TimeOf(time.Now())}
}

// examine scans the next pages of the blob table, and adds the blobs of this phase to todo. At the
// end of the table it calls endPhase.
func (r *Repairer) examine(t Topology) error {
	p, stuck, total := &r.pass, uint64(0), uint64(0)
	more, zones := true, t.zones()
	for n := 0; more && n < passPages && len(p.todo) < repairsMax; n++ {
		var page []state.BlobRecord
		var avoid [][]fs.NodeID         // for each blob of the page
		leaving := map[fs.BlobID]bool{} // unused blobs of stripes that are being dissolved: garbage soon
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
				if err == nil && page[i].LiveBytes == 0 && avoid[i] != nil {
					var s state.StripeRecord
					s, _, err = v.Stripe(page[i].Stripe)
					leaving[page[i].ID] = s.Dissolving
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
			} else if step.missing && p.phase == anyBlob && !leaving[page[i].ID] {
				if p.found++; !t.hasSuspectTarget(&page[i], avoid[i]) {
					stuck++
				}
			}
		}
		p.examined += uint64(len(page))
		if more = len(page) == passPage; more {
			p.after = page[len(page)-1].ID
		}
	}
	if p.found += len(p.todo); !more {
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
