package world

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/model"
)

// rest stops the faults, lets the cluster calm down, and checks what is left.
func (w *world) rest() {
	w.Notef("", "the faults stop")
	w.Slow, w.VerySlow, w.Lossy, w.Late, w.Distance, w.Store.Refusals, w.Denials, w.stalls.on = 0, 0, 0, 0, 0, 0, 0, false
	time.Sleep(reapTime)
	for w.Delayed(nil, time.Now().Add(-w.aftermath())) > 0 {
		time.Sleep(time.Second)
	}
	for _, m := range w.mounts {
		m.closeFiles()
	}
	w.awaitNoLeftovers()
	if w.plan.Has(briefTrash) {
		w.checkTrash(w.observer("is the trash"))
		w.awaitExpiry()
	}
	w.compareAll()
	for _, m := range w.mounts {
		w.must("umount", m.proc.Close(w.life))
		m.ledger.Close()
		m.checkRescues()
	}
	w.must("fsck", w.Check())
	if w.nodes != nil {
		w.nodes.Rest()
	} else {
		w.must("blob left over", w.Store.Collect())
	}
	for _, s := range must.Get(w.View().Sessions()) {
		if held, _, _ := w.Leader().Probe().Leases().Counts(s.ID); held > 0 {
			w.failf("lease left over: session %d holds %d after its mount is gone", s.ID, held)
		}
	}
}

// reapTime is enough for the leader to delete a file that has neither a name nor a pin.
const reapTime = 5 * time.Second

// closeFiles reads each open file once more, closes it, and syncs the mount.
func (m *mount) closeFiles() {
	for _, c := range m.callers {
		for i, h := range c.slots {
			if h != nil {
				m.checkPinned(h)
				c.readUncached(h)
				c.closeIn(&c.slots[i])
			}
		}
	}
	m.callers[0].sync() // may report a loss
	before := m.synced
	if m.callers[0].sync(); m.synced == before {
		m.failf("sync: mount %s fails twice without a fault", m.link.Name)
	}
}

// checkPinned verifies that the leader knows of a file that has been open for some time.
func (m *mount) checkPinned(h *handle) {
	if m.ended[h.session] == 0 && !m.isSubtree() && !m.isLostFile(h.Ino()) &&
		!slices.Contains(m.Leader().Probe().Pins(h.session), h.Ino()) {
		m.failf("pin: inode %d is open on mount %s, but the leader could delete it", h.Ino(), m.link.Name)
	}
}

func (w *world) awaitNoLeftovers() {
	for end := time.Now().Add(2 * time.Minute); w.leftover() != nil; time.Sleep(time.Second) {
		if time.Now().After(end) {
			w.failf("%v", w.leftover())
		}
	}
}

// leftover names something that no idle mount should keep.
func (w *world) leftover() error {
	l := w.Leader()
	for _, s := range l.Sessions() {
		if s.Pins > 0 {
			return fmt.Errorf("pin left over: session %d pins %v", s.ID, l.Probe().Pins(s.ID))
		}
		if s.Recalls > 0 {
			return fmt.Errorf("revocation left over: session %d has not released %d leases", s.ID, s.Recalls)
		}
	}
	if locks := must.Get(l.Locks(w.life, 0, 1)).Locks; len(locks) > 0 {
		return fmt.Errorf("lock left over: %+v", locks[0])
	}
	if !l.Probe().NothingReserved() {
		return errors.New("reservation left over: the leader still has one")
	}
	if trees := must.Get(w.View().Removals(1)); len(trees) > 0 {
		return fmt.Errorf("tree left over: directory %d is not taken apart", trees[0])
	}
	return nil
}

// compareAll shows the committed tree to the model, and reads all of it through each mount.
func (w *world) compareAll() {
	top, k := w.image(fs.RootIno), w.observer("is the final state")
	w.history.Rest = k.Begin
	w.checkTrash(k)
	w.checkSnapshots()
	w.sawTree(k, top)
	for _, m := range w.mounts {
		for _, im := range w.image(m.proc.Root()).all() {
			m.callers[0].compare(im)
		}
	}
}

// compare reads an inode through a mount, from its cache as far as that has it.
func (c *caller) compare(im *image) {
	got, err := c.proc.Getattr(c.life, im.Ino)
	want := must.Get(c.View().Getattr(im.Ino))
	if im.Ino == c.proc.Root() {
		want.Parent, got.Parent = 0, 0 // a subtree hides what is above it
	}
	if got.Atime = want.Atime; err != nil || got != want { // access times may lag
		c.failf("cache: mount %s has %+v (%v), and the leader %+v", c.link.Name, got, err, want)
	}
	c.glanceAt(im.Ino)
	c.getxattrOf(im.Ino)
	if im.name.Dir != 0 {
		c.lookupAt(im.name)
	}
	if im.IsDir() {
		for _, name := range names {
			c.glanceAtName(fs.Name{Dir: im.Ino, Name: name})
		}
		c.listDir(im.Ino)
	} else if im.Type == fs.TypeRegular {
		if c.openIn(&c.slots[0], im.Ino, syscall.O_RDONLY); c.slots[0] != nil {
			c.readAt(c.slots[0], 0, model.Blocks)
			c.closeIn(&c.slots[0])
		}
	}
}
