package repair

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/raftmeta/command"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

const (
	garbagePage   = 1024 // blobs in one page
	garbagePages  = 64   // pages in one round
	DeleteTimeout = 10 * time.Second
	// graceDivisor shortens the grace time while the disks are so full that writers are about to wait.
	graceDivisor = 10
)

// Collector deletes garbage blobs on all nodes, and then in the metadata.
type Collector struct {
	*task.Env
	Repair func() fs.Relocation
	After  fs.BlobID // the next round continues after this blob

	term    uint64
	ages    ages
	holding bool      // the last page has garbage that stays for a backup
	stuck   time.Time // see diskspace.Relief.LastStuck
	logged  deletionsLogged
}

// ages gives a lower bound for the age of log entries, by the leader's clock. In each term it
// starts from zero.
type ages struct {
	// samples are sorted by time. Only the first one may be older than the age passed to add.
	samples []sample
}

// sample is the Raft index that was applied at a time, by the leader's clock.
type sample struct {
	at    time.Time
	index uint64
}

// Round deletes blobs that have been garbage for Grace, on all nodes and then in the metadata.
func (c *Collector) Round(ctx context.Context) Result {
	c.logDeletions()
	term, leads := c.Meta.Leader()
	if !leads || c.IsDisputed() {
		*c = Collector{Env: c.Env, Repair: c.Repair, logged: c.logged}
		return Idle
	}
	if c.term != term {
		*c = Collector{Env: c.Env, Repair: c.Repair, logged: c.logged, term: term}
	}
	if c.Repair().NoSpaceBytes > 0 {
		c.stuck = time.Now()
	}
	did, err := c.collectRound(ctx, term)
	if err != nil && ctx.Err() == nil {
		c.Log.Warn("some garbage blobs could not be deleted; the next round tries again", "err", err)
		return Blocked
	}
	return did
}

func (c *Collector) collectRound(ctx context.Context, term uint64) (Result, error) {
	did := Idle
	for range garbagePages {
		page, due, err := c.dueGarbage(c.After)
		if err != nil {
			return did, err
		}
		if len(due) > 0 {
			if err := c.deleteEverywhere(ctx, due); err != nil {
				return did, err
			}
			if err := c.unregister(ctx, term, due); err != nil {
				return did, err
			}
			did = Progressed
		}
		if len(page) < garbagePage {
			c.After = fs.BlobID{}
			return did, nil
		}
		c.After = page[len(page)-1].ID
		if c.holding && len(due) == 0 { // the list grows for hours, so reading all of it would be costly
			break
		}
	}
	return did, nil
}

// dueGarbage returns a page of garbage, and the blobs in it whose grace time is over.
func (c *Collector) dueGarbage(after fs.BlobID) (page []state.GarbageRecord, due []fs.BlobID, err error) {
	var config state.Config
	var heldAfter uint64
	err = c.Meta.View(func(v state.View, at catalog.Position) error {
		c.ages.add(at.Index, c.Grace)
		if page, err = v.Garbage(after, garbagePage); len(page) == 0 || err != nil {
			return err
		}
		if config, _, err = v.Config(); err == nil {
			heldAfter, err = c.heldAfter(v, &config)
		}
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("read the list of garbage: %w", err)
	}
	grace := c.Grace
	if len(page) > 0 && c.isSpaceTight(config.MinReplicas) {
		grace /= graceDivisor
	}
	c.holding = false
	for _, g := range page {
		if g.Index > heldAfter {
			c.holding = true
		} else if c.ages.isOlder(g.Index, grace) {
			due = append(due, g.ID)
		}
	}
	return page, due, nil
}

// heldAfter returns the Raft index after which garbage stays, because a backup may still have to copy
// it. Nothing stays for a backup that is away, nor while automatic snapshots would have to give way.
func (c *Collector) heldAfter(v state.View, config *state.Config) (index uint64, _ error) {
	index = math.MaxUint64
	nodes := diskspace.Cluster{Nodes: c.Pool.Members(), Replicas: config.Replicas, MinReplicas: config.MinReplicas}
	isMetaFull := func(n fs.NodeInfo) bool { return n.State == fs.NodeAlive && n.Load.MetaFull }
	if slices.ContainsFunc(nodes.Nodes, isMetaFull) {
		return index, nil
	}
	sessions, err := v.Sessions()
	for i := range sessions {
		// A bound session gets no dump, so it is no backup.
		if s := &sessions[i]; s.Mount.Path == fs.BackupPath && !s.Bound() && !s.Absence.Away() {
			index = min(index, uint64(s.Epoch))
		}
	}
	if err != nil || index == math.MaxUint64 {
		return index, err
	}
	needed, err := c.needsSpace(v, nodes)
	if needed {
		index = math.MaxUint64
	}
	return index, err
}

// needsSpace reports whether automatic snapshots would give way if a program were writing.
func (c *Collector) needsSpace(v state.View, nodes diskspace.Cluster) (bool, error) {
	r := diskspace.Relief{Cluster: nodes, Repair: c.Repair(), LastStuck: c.stuck, Writing: true}
	r.RepairStuck = r.Repair.NoSpaceBytes > 0
	if nodes.Shortage(diskspace.LeftBySnapshots, r.RepairStuck).Bytes == 0 {
		return false, nil
	}
	// This estimate is at least the leader's, so the leader does not wait for garbage that stays.
	unused, err1 := v.Unused(func(fs.Ino) bool { return false })
	deleted, err2 := state.Freeable(v, unused)
	r.Freeable = deleted + unused.Garbage + unused.Dead
	return r.Shortage(diskspace.LeftBySnapshots).Bytes > 0, cmp.Or(err1, err2)
}

func (c *Collector) isSpaceTight(minReplicas int) bool {
	nodes := diskspace.Cluster{Nodes: c.Pool.Members(), MinReplicas: minReplicas}
	return nodes.Free(diskspace.Tight) < 0 || nodes.WitnessRoom(diskspace.Tight) == 0
}

// add records that the leader has applied the entry at index. age is the largest argument of later
// isOlder calls, and determines which samples are kept.
func (a *ages) add(index uint64, age time.Duration) {
	s := sample{time.Now(), index}
	if n := len(a.samples); n == 0 || s.index > a.samples[n-1].index && s.at.Sub(a.samples[n-1].at) >= age/64 {
		a.samples = append(a.samples, s)
	}
	for len(a.samples) > 1 && s.at.Sub(a.samples[1].at) >= age {
		a.samples = a.samples[1:]
	}
}

// isOlder reports whether the entry at index is known to be older than age.
func (a *ages) isOlder(index uint64, age time.Duration) bool { return index <= a.oldest(age) }

// oldest returns the newest entry that is known to be older than age; 0: none is.
func (a *ages) oldest(age time.Duration) uint64 {
	for _, s := range slices.Backward(a.samples) {
		if time.Since(s.at) >= age {
			return s.index
		}
	}
	return 0
}

// deleteEverywhere deletes the blobs on all nodes that work, also on those that have no replica
// according to the metadata. A node that cannot be reached deletes them in its next inspection,
// because the metadata does not list them any more.
func (c *Collector) deleteEverywhere(ctx context.Context, ids []fs.BlobID) error {
	var deletes errgroup.Group
	deletes.SetLimit(c.RepairParallel)
	for _, n := range c.Pool.Members() {
		if !c.Pool.CheckHealth(n) || n.State.IsGone() {
			continue
		}
		deletes.Go(func() error {
			if err := c.deleteOn(ctx, n, ids); err != nil && ctx.Err() == nil {
				c.Log.Warn("a node deletes its garbage blobs later, in its next inspection",
					"on", n.ID, "blobs", len(ids), "err", err)
				c.Pool.RecordFailure(n.ID, err)
			}
			return nil
		})
	}
	return cmp.Or(deletes.Wait(), ctx.Err())
}

func (c *Collector) deleteOn(ctx context.Context, node fs.NodeInfo, ids []fs.BlobID) error {
	ctx, cancel := context.WithTimeout(ctx, DeleteTimeout)
	defer cancel()
	store, err := c.StoreOf(node)
	if err != nil {
		return err
	}
	return c.Step("collect.delete", func() error { return store.Delete(ctx, ids) })
}

// unregister removes deleted blobs from the metadata.
func (c *Collector) unregister(ctx context.Context, term uint64, ids []fs.BlobID) error {
	err := c.Step("collect.forget", func() error {
		reply, err := c.Meta.ProposeIn(ctx, term, &command.DeleteBlobs{Blobs: ids})
		if err == nil {
			err = fs.FromCode(reply.Err)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("remove %d deleted blobs from the metadata: %w", len(ids), err)
	}
	c.Counters.Collected.Add(uint64(len(ids)))
	return nil
}

// deletionsLogEvery is the shortest time between two log lines about deletions of the same kind.
const deletionsLogEvery = time.Minute

// deletionsLogged has the time and the counters of the last log line about deletions.
type deletionsLogged struct {
	at                 time.Time
	collected, dropped uint64
}

// logDeletions logs how many blobs and copies were deleted, and why. It runs on every node. A line
// for each blob would flood the log.
func (c *Collector) logDeletions() {
	last := &c.logged
	now := deletionsLogged{time.Now(), c.Counters.Collected.Load(), c.Counters.Dropped.Load()}
	if now.at.Sub(last.at) < deletionsLogEvery || now.collected == last.collected && now.dropped == last.dropped {
		return
	}
	if n := now.collected - last.collected; n > 0 {
		c.Log.Info("deleted blobs that no file or snapshot uses any more", "count", n)
	}
	if n := now.dropped - last.dropped; n > 0 {
		c.Log.Info("deleted copies that the metadata does not need on this node: "+
			"surplus or moved replicas, garbage, or data of aborted writes", "count", n)
	}
	*last = now
}
