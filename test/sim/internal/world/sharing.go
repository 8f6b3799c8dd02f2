package world

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/test/knob"
	"dfs/test/must"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/seeded"
)

// This file checks that a shared flush changes nothing for its files but the speed.

// These keys of Env.Reached count the comparisons.
const (
	checkedSharedBlob = "check of the policies in a shared blob"
	checkedSmallSync  = "check of a small fsync among others"
)

// checkSharing demands that a transaction maps no blob to files with different policies.
func (w *world) checkSharing(tx *command.Tx) {
	last := map[fs.BlobID]*call{} // the last write in each blob
	for _, op := range tx.Ops {
		write, ok := op.(*fs.Write)
		if !ok || w.stamps[write.Time] == nil {
			continue
		}
		k := w.stamps[write.Time]
		for _, e := range slices.DeleteFunc(slices.Clone(write.Extents), func(e fs.Extent) bool { return e.Inline() }) {
			k.blobBytes += e.Len
			if k.ino == write.Ino && w.hasKeptPolicy(k) {
				w.comparePolicies(e.Blob, last[e.Blob], k)
				last[e.Blob] = k
			}
		}
	}
}

func (w *world) comparePolicies(blob fs.BlobID, earlier, k *call) {
	if earlier == nil || earlier.ino == k.ino {
		return
	}
	w.Reached[checkedSharedBlob]++
	if must.Get(w.View().FilePolicy(earlier.ino)) != must.Get(w.View().FilePolicy(k.ino)) {
		w.failf("sharing: blob %v has the data of #%d and #%d, whose files have different policies", blob, earlier.ID, k.ID)
	}
}

// hasKeptPolicy reports whether the file of a write has had one policy since, and its mount could know that one.
func (w *world) hasKeptPolicy(k *call) bool {
	a, err := w.View().Getattr(k.ino)
	mayBeUnaware := k.began.Before(w.limited) && k.by.isDisturbed(k.began)
	return err == nil && a.Nlink > 0 && k.Begin > max(w.treesChanged, w.moved[k.ino]) && !mayBeUnaware
}

// noteMoved is called for each committed operation. Only a new name can bring a file into another tree.
func (w *world) noteMoved(op fs.Op, r *fs.Result) {
	_, isLink := op.(*fs.Link)
	if rename, ok := op.(*fs.Rename); isLink || ok && rename.Parent != rename.NewParent {
		w.moved[r.Attr.Ino], w.moved[r.Replaced.Ino] = w.moment, w.moment
	}
}

// crowdSize is how many programs sync at the same time.
const crowdSize = 6

// syncingCrowd has programs write and sync files in two directories with different policies.
func (c *caller) syncingCrowd() {
	dirs := []fs.Ino{c.mkdirAt(fs.Name{Dir: fs.RootIno, Name: "packed"}), c.mkdirAt(fs.Name{Dir: fs.RootIno, Name: "plain"})}
	if slices.Contains(dirs, 0) {
		return
	}
	c.sync()
	c.operate("SetPolicy", func(ctx context.Context, l *leader.Leader) error {
		return l.SetPolicy(ctx, "/packed", fs.Policy{Compress: fs.PolicyOn, Code: fs.PolicyOff})
	})
	c.BacklogHasRoom = true
	defer func() { c.BacklogHasRoom = false }()
	began := time.Now()
	time.Sleep(c.sessionTimeout()) // the mount hears of both
	var crowd sync.WaitGroup
	for i := range crowdSize {
		other := &caller{mount: c.mount, name: fmt.Sprint(c.name, ".", i), step: c.step, used: c.used + i}
		c.callers = append(c.callers, other)
		crowd.Go(func() { other.writeAndSync(fs.Name{Dir: dirs[i%2], Name: fmt.Sprint(i)}, began) })
	}
	crowd.Wait()
}

func (c *caller) writeAndSync(n fs.Name, calmSince time.Time) {
	c.createAt(&c.slots[0], n, syscall.O_RDWR)
	for round := 0; round < 3 && c.slots[0] != nil; round++ {
		c.writeTo(c.slots[0])
		write := c.last
		if c.fsyncOf(c.slots[0]); !c.last.OK() {
			break
		}
		c.checkSmallSync(write, calmSince)
	}
	c.closeIn(&c.slots[0])
}

// checkSmallSync demands that a small write has needed no storage node, if its fsync has flushed it.
func (c *caller) checkSmallSync(write *call, calmSince time.Time) {
	if slices.ContainsFunc([]plan.Feature{noInline, oldLevel, smallBlobs, littleMemory}, c.plan.Has) ||
		time.Since(write.began) >= earlyFlushAge/either[time.Duration](c.world, fastClock, 1+fastClockGain, 1) ||
		c.Delayed(&c.link, calmSince) >= c.sessionTimeout()/3 {
		return
	}
	c.Reached[checkedSmallSync]++
	if write.blobBytes > 0 && int(write.blobBytes) <= knob.Limit(seeded.InlineBytes, 64<<10) {
		c.failf("sharing: the fsync after #%d has stored %d bytes in a blob", write.ID, write.blobBytes)
	}
}
