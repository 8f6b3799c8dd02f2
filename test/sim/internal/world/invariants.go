package world

import (
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/seeded"
)

// This file checks each log entry against what the mounts rely on at that instant. The model would notice
// a violation only if a call happened to look before the next change.

// These keys of Env.Reached count the comparisons.
const (
	checkedLease  = "check of the leases on a changed inode"
	checkedOrphan = "check of a removed file that is open"
)

// fsckEvery is after how many log entries the state is checked.
const fsckEvery = 64

func (w *world) checkEntry(cmd command.Command, reply *state.Reply) {
	if w.entries++; w.entries%fsckEvery == 0 {
		w.must("fsck", w.Check())
	}
	// partial: the other commands take nothing from a mount
	switch cmd := cmd.(type) {
	case *command.Tx:
		if _, isLive, _ := w.View().Session(cmd.ID.Session); !isLive || w.committedTxs[cmd.ID] {
			w.failf("transaction: %v was committed twice, or after the end of its session", cmd.ID)
		}
		w.committedTxs[cmd.ID] = true
		w.checkRevoked(cmd, reply.Tx.Results)
	case *command.EndSession:
		if cmd.Expired {
			w.checkLapsed(cmd.Session)
		}
	case *command.Suspend:
		if s, _, _ := w.View().Session(cmd.Session); s.Suspended {
			w.checkLapsed(cmd.Session)
		}
	case *command.Reap:
		w.checkReaped(cmd.Inos)
		w.checkPurges()
	case *command.TendTrash:
		w.checkPurges()
	}
}

// atOnce runs a check that takes locks of the product. It reports no failure if these have delayed it.
func (w *world) atOnce(check func() (failure string)) {
	began := time.Now()
	go func() {
		if w.stalls.exempt != 0 {
			return
		}
		w.stalls.exempt = seeded.Goroutine()
		defer func() { w.stalls.exempt = 0 }()
		if failure := check(); failure != "" && time.Now().Equal(began) {
			w.failf("%s", failure)
		}
	}()
}

// checkRevoked demands that no other mount has a usable lease on an inode that a transaction has changed.
func (w *world) checkRevoked(tx *command.Tx, results []fs.Result) {
	var changed []fs.Ino
	for i, op := range tx.Ops {
		if e := op.Effects(); len(e.Changes) > 0 {
			changed = append(append(changed, e.Changes...), results[i].Attr.Ino, results[i].Replaced.Ino)
		}
	}
	changed = slices.DeleteFunc(changed, func(ino fs.Ino) bool { return ino == 0 || ino == w.mappedFile }) // stores wait for no reader
	w.atOnce(func() string {
		for _, m := range w.mounts {
			if m == w.sessions[tx.ID.Session] || m.proc == nil {
				continue
			}
			for _, ino := range changed {
				if w.Reached[checkedLease]++; m.proc.Probe().Cache.Holds(ino, fs.LeaseShared) && !m.proc.conn.Dead {
					return fmt.Sprintf("lease: transaction %v has changed inode %d, on which mount %s has a lease", tx.ID, ino, m.link.Name)
				}
			}
		}
		return ""
	})
}

// checkLapsed demands that a mount has stopped using its leases before the log takes them.
func (w *world) checkLapsed(id fs.SessionID) {
	p := w.sessions[id].proc
	w.atOnce(func() string {
		for _, ino := range p.Probe().Cache.Leased() {
			if p.Probe().Cache.Holds(ino, fs.LeaseShared) && p.Session() == id && !p.conn.Dead {
				return fmt.Sprintf("lease: the log has taken the leases of session %d, which still uses that on inode %d", id, ino)
			}
		}
		return ""
	})
}

// checkReaped demands that the leader deletes no file that a program has open.
func (w *world) checkReaped(inos []fs.Ino) {
	for _, m := range w.mounts {
		for _, c := range m.callers {
			for _, h := range c.slots {
				if h == nil || !m.reliesOnPin(h) || !slices.Contains(inos, h.Ino()) {
					continue
				}
				if _, err := w.View().Getattr(h.Ino()); err != nil {
					w.failf("pin: the leader has deleted inode %d, which is open on mount %s", h.Ino(), m.link.Name)
				}
			}
		}
	}
}

// reliesOnPin reports whether the guarantees keep the file of a handle, even without a name.
func (m *mount) reliesOnPin(h *handle) bool {
	opened, removed := m.calls[h.id-1].End, m.orphaned[h.Ino()]
	if m.handles[h.id] == nil || opened == 0 || m.ended[h.session] != 0 || m.isSubtree() || m.isLostFile(h.Ino()) {
		return false
	}
	// The leader need not know of a file that others remove during a suspension.
	return m.hiddenSince(h.session) == 0 && !m.wasOpenInSuspension(h) || opened < removed && removed < h.unknown
}

// linger keeps a file open beyond its removal, for as long as the leader may need to delete it or its
// blobs. It then reads the file without the help of cached extents.
func (c *caller) linger() {
	n := c.pickUsedName()
	a, ok := c.lookupAt(n)
	if !ok || a.Type != fs.TypeRegular || a.Ino == c.mappedFile {
		return
	}
	slot := c.pickSlot()
	if c.openIn(slot, a.Ino, c.pickFlags()); *slot == nil {
		return
	}
	c.unlinkAt(n)
	if c.pick(4) == 0 {
		c.startLink(kind{name: "election-in-absence", run: (*caller).electionInAbsence})
	}
	time.Sleep([]time.Duration{2, 3, 5, 5, 5, 45}[c.pick(6)] * time.Second)
	c.readUncached(*slot)
}

func (c *caller) readUncached(h *handle) {
	c.proc.Probe().Cache.ForgetLayout(h.Ino())
	k, _ := c.readAt(h, 0, model.Blocks)
	if a, err := c.View().Getattr(h.Ino()); k.OK() && err == nil && a.Nlink == 0 {
		c.Reached[checkedOrphan]++
	}
}
