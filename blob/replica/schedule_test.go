package replica

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"dfs/blob/replica/internal/reconcile"
	"dfs/blob/replica/internal/repair"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/dice"
	"dfs/test/tier"
)

// chaos runs a world under a random schedule.
type chaos struct {
	*world
	t        *rapid.T
	writers  []*writer
	prepared []*write      // staged, but not decided yet
	written  []*write      // all writes
	spoiled  map[spot]bool // copies that the test has damaged or deleted
}

type spot struct {
	node fs.NodeID
	blob fs.BlobID
}

func (c *chaos) pick(what string, n int) int { return rapid.IntRange(0, n-1).Draw(c.t, what) }

func (c *chaos) anyNode() *node { return c.nodes[c.ids[c.pick("node", len(c.ids))]] }

// At any time, each replica that the metadata lists must be on its node's disk, unless the test has
// damaged it. In the end the disks must hold exactly what the metadata lists.
func TestRandomSchedules_LoseNothingAndLeaveNothing(t *testing.T) {
	tier.Slow.Test(t)
	made, ended := 0, 0
	withEachCatalog(t, func(t *testing.T, from metadataAt) {
		dice.Check(t, func(t *rapid.T) {
			for _, e := range randomSchedule(t, from) {
				// partial: only the commands about stripes are counted
				switch m := e.cmd.(type) {
				case *command.MakeStripe:
					made++
				case *command.DissolveStripe:
					if m.End {
						ended++
					}
				}
			}
		})
	})
	if made == 0 || ended == 0 {
		t.Errorf("%d stripes were made, and %d ended: the schedules do not test that", made, ended)
	}
	t.Logf("%d stripes were made, and %d ended", made, ended)
}

func randomSchedule(t *rapid.T, from metadataAt) []entry {
	w := newWorldWith(t, from, "a", "b", "c", "d", "e")
	defer w.close()
	w.chance = rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
	c := &chaos{world: w, t: t, spoiled: map[spot]bool{}}
	if rapid.Bool().Draw(t, "coded") {
		w.code = stripe.Code{Data: 2, Parity: 2}
	}
	level := uint64(state.NewestLevel)
	if rapid.Bool().Draw(t, "upgrading") {
		level, w.nodes["d"].old, w.nodes["e"].old = state.LevelPolicies, true, true
	}
	w.decide(&command.RaiseLevel{Level: level})
	c.writers = append(c.writers, w.newWriter(), w.newWriter())
	actions := []func(){c.write, c.write, c.write, c.decideOne, c.decideOne, c.abortOne, c.restage, c.deliver, c.deliver,
		c.endSession, c.applySome, c.applySome, c.applySome, c.elect, c.sweepOne, c.sweepOne, c.sweepOne,
		c.settleRecent, c.inspectOne,
		c.leaderRound, c.leaderRound, c.leaderRound, c.leaderRound, c.encodeStripes, c.encodeStripes, c.compressOne,
		c.compressOne, c.truncate, c.policy, c.spoil, c.crash, c.fail, c.recover}
	for range rapid.IntRange(20, 150).Draw(t, "steps") {
		actions[c.pick("action", len(actions))]()
		c.check()
	}
	for _, m := range c.writers { // pending writes cannot be decided any more
		w.endSession(m)
	}
	w.settle()
	c.check()
	return w.log
}

// check checks the invariant.
func (c *chaos) check() {
	c.t.Helper()
	for _, r := range c.table() {
		if !r.Needed() {
			continue
		}
		if !c.exists(r.ID) && (!r.InStripe() || c.left(r.Stripe) < c.code.Data) {
			c.t.Fatalf("blob %s is lost: no node has an intact copy, and %d blobs of its stripe are left", r.ID, c.left(r.Stripe))
		}
		for _, id := range r.Replicas {
			at := spot{id, r.ID}
			switch intact := c.nodes[id].intact(r.ID); {
			case !intact && !c.spoiled[at]:
				c.t.Fatalf("node %s is listed as a replica of blob %s, but does not have it", id, r.ID)
			case intact && c.nodes[id].isLive(r.ID): // a late Stage of the writer restores a copy only for a while
				delete(c.spoiled, at)
			}
		}
	}
}

// exists reports whether a node has an intact copy of a blob.
func (c *chaos) exists(id fs.BlobID) bool {
	return slices.ContainsFunc(c.ids, func(node fs.NodeID) bool { return c.nodes[node].intact(id) })
}

// intactReplicas returns the nodes that the metadata lists for a blob, and that have an intact copy.
func (c *chaos) intactReplicas(id fs.BlobID) []fs.NodeID {
	r, _, err := state.NewView(c.truth).BlobRecord(id)
	if err != nil {
		c.t.Fatal(err)
	}
	return slices.DeleteFunc(r.Replicas, func(node fs.NodeID) bool { return !c.nodes[node].intact(id) })
}

func (c *chaos) hasIntactReplica(id fs.BlobID) bool { return len(c.intactReplicas(id)) > 0 }

// left returns how many blobs of a stripe have an intact copy.
func (c *chaos) left(id fs.BlobID) int { return c.count(id, c.exists) }

// count returns for how many blobs of a stripe a condition holds.
func (c *chaos) count(stripe fs.BlobID, holds func(fs.BlobID) bool) (n int) {
	s, ok, err := state.NewView(c.truth).Stripe(stripe)
	if err != nil || !ok {
		return 0
	}
	for _, id := range s.Blobs {
		if holds(id) {
			n++
		}
	}
	return n
}

func (c *chaos) write() {
	on := rapid.SliceOfNDistinct(rapid.SampledFrom(c.ids), 2, 4, rapid.ID).Draw(c.t, "on")
	p := c.writers[c.pick("writer", len(c.writers))].prepare(uint64(c.pick("slot", 3)), on)
	if len(p.voters) > 3 {
		p.voters = p.voters[:3] // the fourth vote came too late to be counted
	}
	c.written = append(c.written, p)
	if rapid.Bool().Draw(c.t, "at once") {
		p.decide()
		return
	}
	c.prepared = append(c.prepared, p)
}

// take removes and returns a staged write that is not decided yet; nil if there is none.
func (c *chaos) take() *write {
	if len(c.prepared) == 0 {
		return nil
	}
	i := c.pick("prepared", len(c.prepared))
	p := c.prepared[i]
	c.prepared = slices.Delete(c.prepared, i, i+1)
	return p
}

func (c *chaos) decideOne() {
	if p := c.take(); p != nil {
		p.decide()
	}
}

func (c *chaos) abortOne() {
	if p := c.take(); p != nil {
		p.abort()
	}
}

// restage simulates a delayed copy of a writer's Stage request.
func (c *chaos) restage() {
	if len(c.written) > 0 {
		_, _ = c.written[c.pick("written", len(c.written))].stage(c.anyNode().id)
	}
}

func (c *chaos) deliver() {
	c.mu.Lock()
	var late func()
	if len(c.delayed) > 0 {
		i := c.pick("delayed", len(c.delayed))
		late = c.delayed[i]
		c.delayed = slices.Delete(c.delayed, i, i+1)
	}
	c.mu.Unlock()
	if late != nil {
		late()
	}
}

func (c *chaos) endSession() {
	i := c.pick("writer", len(c.writers))
	m := c.writers[i]
	c.world.endSession(m)
	c.writers[i] = c.newWriter()
}

func (c *chaos) applySome() {
	n := c.anyNode()
	n.apply(n.applied + c.pick("entries", len(c.log)-n.applied+1))
}

func (c *chaos) elect() { c.lead(c.anyNode().id) }

func (c *chaos) sweepOne() {
	if n := c.anyNode(); !n.down.Load() {
		_ = n.keeper.settler.Sweep(context.Background()) // failpoints may end it
	}
}

// settleRecent makes a node settle the last decisions.
func (c *chaos) settleRecent() {
	n := c.anyNode()
	if n.down.Load() || len(c.written) == 0 {
		return
	}
	for _, p := range c.written[max(0, len(c.written)-3):] {
		d := reconcile.Decision{Blobs: []fs.BlobID{p.id}}
		d.Tx.ID, d.Tx.Epoch = p.tx, p.m.session.Epoch
		_ = n.keeper.settler.SettleDecided(context.Background(), d) // failpoints may end it
	}
}

func (c *chaos) compressOne() {
	if n := c.anyNode(); !n.down.Load() {
		_ = n.keeper.compressAll(context.Background()) // failpoints may end it
	}
}

func (c *chaos) inspectOne() {
	if n := c.anyNode(); !n.down.Load() {
		_ = n.keeper.inspectAndScrub(context.Background()) // failpoints may end it
	}
}

func (c *chaos) leaderRound() {
	if n := c.nodes[c.leader]; !n.down.Load() {
		n.apply(len(c.log))
		rounds := []func(context.Context) repair.Result{n.keeper.collector.Round, n.keeper.repairer.Round, n.keeper.encoder.Round}
		rounds[c.pick("round", len(rounds))](context.Background())
	}
}

// tend lets the cluster code what it can.
func (c *chaos) encodeStripes() {
	for range 2 {
		c.catchUp()
		for range 2 {
			c.leaderRound()
		}
		for _, n := range c.nodes {
			if !n.down.Load() {
				_ = n.keeper.settler.Sweep(context.Background()) // failpoints may end it
			}
		}
		if n := c.nodes[c.leader]; !n.down.Load() {
			n.keeper.encoder.Round(context.Background())
		}
	}
}

// policy gives a blob another policy.
func (c *chaos) policy() {
	table := c.table()
	if len(table) == 0 {
		return
	}
	p := fs.Policy{Replicas: c.pick("replicas", 6), Compress: []string{"", fs.PolicyOn, fs.PolicyOff}[c.pick("compress", 3)]}
	if !c.code.IsZero() {
		p.Code = []string{"", fs.PolicyOff, c.code.String()}[c.pick("code", 3)]
	}
	c.decide(&command.SetBlobPolicies{Began: uint64(c.end()),
		Blobs: []command.BlobPolicy{{Blob: table[c.pick("blob", len(table))].ID, Policy: p}}})
}

// truncate removes all data of a writer's file.
func (c *chaos) truncate() {
	m := c.writers[c.pick("writer", len(c.writers))]
	m.commit(&fs.Tx{ID: m.next(), Ops: []fs.Op{&fs.Setattr{Ino: m.ino, Set: fs.SetSize}}})
}

// spoil damages or deletes a copy of a blob, if another intact one exists, or can be computed. Copies that
// the metadata does not list do not count, because their nodes may delete them at any time.
func (c *chaos) spoil() {
	table := c.table()
	if len(table) == 0 {
		return
	}
	r := table[c.pick("blob", len(table))]
	good := c.intactReplicas(r.ID)
	if len(good) == 0 || len(good) == 1 && c.count(r.Stripe, c.hasIntactReplica) <= c.code.Data {
		return
	}
	n := c.nodes[good[c.pick("replica", len(good))]]
	c.spoiled[spot{n.id, r.ID}] = true
	if rapid.Bool().Draw(c.t, "damage") {
		n.disk.Damage(r.ID, 50)
		return
	}
	if err := n.disk.Delete(context.Background(), []fs.BlobID{r.ID}); err != nil {
		c.t.Fatal(err)
	}
}

// crash restarts a node. The node may have to rebuild its state, and is then behind for a while.
func (c *chaos) crash() {
	n := c.anyNode()
	n.restart()
	if n.id != c.leader && rapid.Bool().Draw(c.t, "rebuild") {
		n.apply(c.pick("applied", n.applied+1))
	}
}

func (c *chaos) fail() { c.anyNode().down.Store(true) }

func (c *chaos) recover() {
	for _, n := range c.nodes {
		n.down.Store(false)
	}
}
