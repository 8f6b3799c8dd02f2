package replica

import (
	"context"
	"fmt"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const (
	garbagePage   = 1024 // blobs in one page
	garbagePages  = 64   // pages in one round
	deleteTimeout = 10 * time.Second
)

// collector is what a leader remembers about garbage. It is reset in each term.
type collector struct {
	ages
	term  uint64
	after fs.BlobID // the next round continues after this blob
}

// ages tells how old log entries are at least, by the leader's clock. A new leader begins to count
// again.
type ages struct {
	// samples are in the order of time. The first one is the newest that is older than the age that
	// add was called with, if any is.
	samples []sample
}

// sample is the Raft index that was applied at a time, by the leader's clock.
type sample struct {
	at    time.Time
	index uint64
}

// collect runs one round: it deletes garbage blobs that are older than Grace on all nodes, and
// removes them from the metadata.
func (k *Keeper) collect(ctx context.Context) roundResult {
	k.logDeletions()
	term, leads := k.cfg.Meta.Leader()
	if !leads {
		k.collector = collector{}
		return idle
	}
	if k.collector.term != term {
		k.collector = collector{term: term}
	}
	did, err := k.collectRound(ctx, term)
	if err != nil && ctx.Err() == nil {
		k.log.Warn("some garbage blobs could not be deleted; the next round tries again", "err", err)
		return blocked
	}
	return did
}

func (k *Keeper) collectRound(ctx context.Context, term uint64) (roundResult, error) {
	c, did := &k.collector, idle
	for range garbagePages {
		page, due, err := k.dueGarbage(c.after)
		if err != nil {
			return did, err
		}
		if len(due) > 0 {
			if err := k.deleteEverywhere(ctx, due); err != nil {
				return did, err
			}
			if err := k.forget(ctx, term, due); err != nil {
				return did, err
			}
			did = progressed
		}
		if len(page) < garbagePage {
			c.after = fs.BlobID{}
			return did, nil
		}
		c.after = page[len(page)-1].ID
	}
	return did, nil
}

// dueGarbage returns a page of garbage, and the blobs in it that are older than Grace.
func (k *Keeper) dueGarbage(after fs.BlobID) (page []state.GarbageRecord, due []fs.BlobID, err error) {
	c := &k.collector
	err = k.cfg.Meta.View(func(v state.View, at catalog.Position) error {
		page, err = v.Garbage(after, garbagePage)
		c.add(at.Index, k.cfg.Grace)
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("read the list of garbage: %w", err)
	}
	for _, g := range page {
		if c.isOlder(g.Index, k.cfg.Grace) {
			due = append(due, g.ID)
		}
	}
	return page, due, nil
}

// add notes that the leader has just applied the entry at index. age is what isOlder is asked for.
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
	if len(a.samples) > 0 && time.Since(a.samples[0].at) >= age {
		return a.samples[0].index
	}
	return 0
}

// deleteEverywhere deletes the blobs on all nodes that work, also on those that have no replica
// according to the metadata. A node that cannot be reached deletes them in its next inspection,
// because the metadata does not list them any more.
func (k *Keeper) deleteEverywhere(ctx context.Context, ids []fs.BlobID) error {
	set := k.cfg.Set
	var wg sync.WaitGroup
	slots := make(chan struct{}, k.cfg.RepairParallel)
	for _, n := range set.nodes() {
		if !set.health.good(n.ID) {
			set.probe(n)
			continue
		}
		if n.State.IsGone() {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := k.deleteOn(ctx, n, ids); err != nil && ctx.Err() == nil {
				k.log.Warn("a node deletes its garbage blobs later, in its next inspection", "on", n.ID, "blobs", len(ids), "err", err)
				set.recordFailures([]failure{{node: n.ID, err: err}})
			}
		})
	}
	wg.Wait()
	return ctx.Err()
}

func (k *Keeper) deleteOn(ctx context.Context, node fs.NodeInfo, ids []fs.BlobID) error {
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	store, err := k.open(node)
	if err != nil {
		return err
	}
	return k.step("collect.delete", func() error { return store.Delete(ctx, ids) })
}

// open returns the store of a node. The keeper's own store needs no connection.
func (k *Keeper) open(n fs.NodeInfo) (blob.Store, error) {
	if n.ID == k.cfg.Node {
		return k.cfg.Store, nil
	}
	return k.cfg.Set.open(n)
}

// forget removes deleted blobs from the metadata.
func (k *Keeper) forget(ctx context.Context, term uint64, ids []fs.BlobID) error {
	err := k.step("collect.forget", func() error {
		answer, err := k.cfg.Meta.ProposeIn(ctx, term, &command.DeleteBlobs{Blobs: ids})
		if err == nil {
			err = fs.FromCode(answer.Err)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("remove %d deleted blobs from the metadata: %w", len(ids), err)
	}
	k.counts.collected.Add(uint64(len(ids)))
	return nil
}
