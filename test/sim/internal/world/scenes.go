package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
)

// scenes are steps in which several callers follow a script, because random steps seldom get that far.
// They run one by one, after all other steps and faults have ended. Messages are still slow or lost.
var scenes = []kind{
	{"contested-return", 0, (*caller).contestedReturn}, {"deep-snapshot", 0, (*caller).deepSnapshot},
	{"rotation", 0, (*caller).rotation}, {"revoked-stores", 0, (*caller).revokedStores},
	{"syncing-crowd", 0, (*caller).syncingCrowd}, {"bulk-job", 0, (*caller).bulkJob}, {"stranded-copy", 0, (*caller).strandedCopy},
	{"locked-stores", 0, (*caller).lockedStores}, {"live-copy", 0, (*caller).liveCopy}, {"fresh-tree", 0, (*caller).freshTree},
	{"silent-store", 0, (*caller).silentStore},
}

// drawScenes returns some of the scenes that can work with the features of a plan.
func drawScenes(p *plan.Plan) (steps []plan.Step) {
	d, buffers := rand.New(rand.NewPCG(p.Seed, 1)), !p.Has(writeThrough)
	add := func(name string, isPossible bool) {
		if !isPossible || p.Has(manyNodes) != (name == "stranded-copy") || d.IntN(2) == 0 {
			return
		}
		s := plan.Step{Caller: 2 * d.IntN(2), Kind: name}
		for i := range s.Args {
			s.Args[i] = d.IntN(argsMax)
		}
		steps = append(steps, s)
	}
	stores := slices.ContainsFunc(p.Steps, func(s plan.Step) bool { return s.Kind == "store" })
	add("revoked-stores", stores)
	add("deep-snapshot", buffers && p.Has(smallLimits))
	add("rotation", buffers && p.Has(flakyLog))
	add("contested-return", buffers && p.Has(courteous) && p.Has(shortSessions))
	add("bulk-job", buffers && p.Has(smallLimits))
	add("syncing-crowd", buffers)
	add("stranded-copy", p.Has(noInline) && !p.Has(coding))
	add("locked-stores", stores)
	add("live-copy", buffers)
	add("fresh-tree", buffers)
	add("silent-store", buffers && p.Has(noInline))
	return steps
}

// partner returns a caller that takes part in the present step of c.
func (c *caller) partner(of *mount, i int) *caller {
	other := of.callers[i]
	other.step, other.used = c.step, c.used+1
	return other
}

// neighbour returns a partner on another mount that shows the whole tree.
func (c *caller) neighbour() *caller { return c.partner(c.mounts[c.id%2], 0) }

// writeNew creates a file and writes to it. It returns nil if the file cannot be created.
func (c *caller) writeNew(n fs.Name) *handle {
	if c.createAt(&c.slots[0], n, syscall.O_RDWR); c.slots[0] != nil {
		c.writeTo(c.slots[0])
	}
	return c.slots[0]
}

// writeShared is like writeNew, and has another caller look the file up. It returns nil if that fails.
func (c *caller) writeShared(name string, other *caller) *handle {
	n := fs.Name{Dir: c.home, Name: name}
	h := c.writeNew(n)
	if h == nil {
		return nil
	}
	c.sync()
	if a, ok := other.lookupAt(n); !ok || a.Ino != h.Ino() {
		return nil
	}
	return h
}

// contestedReturn has a mount return with unflushed work on a file that another mount is writing.
func (c *caller) contestedReturn() {
	other := c.neighbour()
	h := c.writeShared("contested", other)
	if h == nil {
		return
	}
	c.writeTo(h)
	d := 4 * c.sessionTimeout()
	c.Notef(c.name, "FAULT absence, for %v at most", d)
	c.NoteDelay(&c.link, d)
	c.link.CutUntil, c.link.Rejects = later(c.link.CutUntil, d), true
	other.openIn(&other.slots[0], h.Ino(), syscall.O_RDWR)
	if other.slots[0] != nil {
		other.writeTo(other.slots[0])
	}
	c.link.CutUntil = time.Now()
	time.Sleep(d)
	c.sync()
}

// deepSnapshot takes a snapshot while the journal has several transactions, each of which needs
// the one before it. A snapshot flushes the mounts twice, which would hide an incomplete flush. A
// backup does so once.
func (c *caller) deepSnapshot() {
	c.LogSync = 20 * time.Millisecond // otherwise the journal is committed before the first revocation arrives
	defer func() { c.LogSync = 0 }()
	dir := c.home
	for range 6 + c.pick(12) {
		if dir = c.makeDir(fs.Name{Dir: dir, Name: "deep"}, true); dir == 0 {
			return
		}
	}
	c.writeNew(fs.Name{Dir: dir, Name: "deep"})
	if c.pick(3) == 0 {
		c.makeSnapshot()
		return
	}
	k := c.begin(0, "snapshot without a pause, as for a backup")
	c.end(k, c.operator.Command(k.ctx, "FlushMounts", func(ctx context.Context, l *leader.Leader) error { return l.FlushMounts(ctx) }))
	if k.OK() {
		c.checkMoment(k)
	}
}

// rotation replaces a file again and again. It renames each new one further while the transaction with
// its data is in flight, and the log refuses many transactions.
func (c *caller) rotation() {
	dir, other := c.mkdirAt(fs.Name{Dir: c.home, Name: "rotated"}), c.partner(c.mount, 1)
	if dir == 0 || other == c {
		return
	}
	defer func(share float64) { c.Denials = share }(c.Denials)
	fresh, present, old := fs.Name{Dir: dir, Name: "w"}, fs.Name{Dir: dir, Name: "x"}, fs.Name{Dir: dir, Name: "y"}
	for range 4 {
		c.Denials = 0
		c.writeNew(present)
		c.closeIn(&c.slots[0])
		c.sync()
		c.listDir(dir)
		c.writeNew(fresh)
		c.renameTo(fresh, present, 0)
		c.Denials = 0.5
		var syncing sync.WaitGroup
		syncing.Go(other.sync)
		time.Sleep(cluster.Between(c.Dice("rotation"), 10*time.Microsecond, 200*time.Microsecond))
		c.renameTo(present, old, 0)
		syncing.Wait()
		c.sync()
	}
}

// revokedStores has another mount write to the mapped file between a store and its msync. The first mount
// must commit the store before it releases its lease, unless the kernel holds the page back for a second.
func (c *caller) revokedStores() {
	if c.mappedFile == 0 {
		return
	}
	var isLate bool
	var write *call
	stored := c.changeOwnBlock(func(p *pageCache, data []byte, off uint64) error {
		return c.storeAndSync(p, data, off, func() {
			other, began, failedDrops := c.neighbour(), time.Now(), p.failedDrops
			held := c.proc.Probe().Cache.Holds(c.mappedFile, fs.LeaseShared)
			other.changeOwnBlock(func(theirs *pageCache, own []byte, at uint64) error {
				_, h, _, err := other.proc.Open(theirs.ctx, c.mappedFile, syscall.O_RDWR)
				if err != nil {
					return err
				}
				defer h.Release()
				if _, err := h.Write(theirs.ctx, own, at); err != nil {
					return err
				}
				isPrompt := time.Since(began) < c.sessionTimeout()/4 && p.failedDrops == failedDrops
				write = other.last
				isLate = held && isPrompt && c.image(c.mappedFile).content[c.id-1] != c.blocks.decode(data)[0]
				return h.Fsync(theirs.ctx, false)
			})
		})
	})
	if stored && isLate {
		c.failf("lease: #%d has written to the mapped file before mount %s had committed its store", write.ID, c.link.Name)
	}
}

// bulkJob unpacks files as tar does, while another mount syncs. So their data and attributes overflow the
// small batches that have their creations.
func (c *caller) bulkJob() {
	dir, other := c.mkdirAt(fs.Name{Dir: c.home, Name: "bulk"}), c.neighbour()
	h := other.writeNew(fs.Name{Dir: other.home, Name: "log"})
	if dir == 0 || h == nil || other.mount == c.mount {
		return
	}
	for round := range 4 { // the mount hears of the other one after its first batch
		for range 3 {
			other.writeTo(h)
			other.fsyncOf(h)
		}
		for i := range 5 {
			if h := c.writeNew(fs.Name{Dir: dir, Name: fmt.Sprint(round, "-", i)}); h != nil {
				c.setattrOf(h.Ino(), c.pick(3))
			}
		}
		c.sync()
	}
}

// strandedCopy reads a file whose only sound copy is on an unplugged disk. The disk then returns, and the
// checks at rest demand the data.
func (c *caller) strandedCopy() {
	other := c.neighbour()
	h := c.writeNew(fs.Name{Dir: c.home, Name: "stranded"})
	if h == nil || c.nodes == nil {
		return
	}
	c.fsyncOf(h)
	layout, err := c.View().Layout(h.Ino(), 0, fs.SizeMax)
	if err != nil { // the fsync has failed, so no other mount can know the file's number
		return
	}
	other.openIn(&other.slots[0], h.Ino(), syscall.O_RDWR)
	if len(layout.Blobs) == 0 || other.slots[0] == nil {
		return
	}
	defer c.NoteDelay(nil, 24*time.Hour).End()
	c.nodes.Strand(layout.Blobs[0].ID, func() { other.readUncached(other.slots[0]) })
}

// silentStore makes the storage node hang for longer than a session's time-out. Meanwhile one mount must
// flush a file that another mount asks for. The writer must keep its session, so the scene does not call
// NoteDelay, which would make the checks accept the end of the session.
func (c *caller) silentStore() {
	other := c.neighbour()
	h := c.writeShared("awaited", other)
	if h == nil {
		return
	}
	c.openIn(&c.slots[0], h.Ino(), syscall.O_RDWR)
	if c.slots[0] == nil {
		return
	}
	c.Store.SilentUntil = time.Now().Add(c.sessionTimeout() * 3 / 2)
	c.Notef(c.name, "FAULT silent store")
	c.writeTo(c.slots[0])
	other.statOf(h.Ino())
	c.Store.SilentUntil = time.Time{}
	c.sync()
}
