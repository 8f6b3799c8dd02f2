package world

import (
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/model"
)

// This file says when a quota or the subtree may refuse one of many concurrent calls. Package rules
// demands these refusals.

// inodesIn returns the files and directories among the arguments of a call's text.
func inodesIn(args []any) (list []fs.Ino) {
	for _, arg := range args {
		switch arg := arg.(type) {
		case fs.Ino:
			list = append(list, arg)
		case show:
			list = append(list, arg.Dir)
		}
	}
	return list
}

// watchQuotas notes whether a call may not fit now. It runs when the call begins, and after each log entry.
func (w *world) watchQuotas(k *call) {
	if k.atQuota || !k.began.Before(w.limits.quotaUntil) {
		return
	}
	most, payers := w.additionOf(k)
	k.atQuota = slices.ContainsFunc(payers, func(p state.Payer) bool {
		return most.Bytes > 0 && p.Limits.Bytes > 0 && p.Used.Bytes+most.Bytes > p.Limits.Bytes ||
			most.Inodes > 0 && p.Limits.Inodes > 0 && p.Used.Inodes+most.Inodes > p.Limits.Inodes
	})
}

// additionOf returns the most that a call can add, and the quotas that may have to pay for it.
func (w *world) additionOf(k *call) (most fs.Usage, payers []state.Payer) {
	var owner *uint32
	switch k.verb() {
	case "append":
		most.Bytes = w.blocks.bytes(1)
	case "write":
		most.Bytes = w.blocks.bytes(countMax)
	case "fallocate":
		if k.punches {
			return most, nil
		}
		most.Bytes = w.blocks.bytes(countMax)
	case "create", "tmpfile", "mkdir", "mknod", "symlink":
		most.Inodes, owner = 1, &user.UID
	case "copy", "move", "replace": // a copy may fill holes
		return fs.Usage{Bytes: max(w.largest, w.blocks.bytes(countMax))}, w.allPayers()
	case "chown", "link", "rename", "exchange": // a whiteout is a second inode
		return fs.Usage{Bytes: w.largest, Inodes: 2}, w.allPayers()
	case "clone":
		inodes := 1 + must.Get(w.View().Stats()).Inodes
		return fs.Usage{Bytes: inodes * w.largest, Inodes: inodes}, w.allPayers()
	default:
		return most, nil
	}
	_, payers, _ = w.View().PayersFor(k.inodes[0], owner) // the mount commits an inode before it asks for room there
	return most, payers
}

func (w *world) allPayers() (list []state.Payer) {
	for _, q := range must.Get(w.View().Quotas(fs.QuotaID{}, fs.QuotasMax, false)) {
		list = append(list, state.Payer{ID: q.ID, Limits: q.Limits, Used: q.Used})
	}
	return list
}

// watchLimits is called after each log entry.
func (w *world) watchLimits() {
	for _, m := range w.mounts {
		for _, c := range m.callers {
			if c.last != nil && c.last.End == 0 {
				w.watchQuotas(c.last)
			}
		}
		if m.isSubtree() && m.proc != nil && w.mayHaveMoved {
			m.watchSubtree()
		}
	}
	w.mayHaveMoved = false
}

// exile is the last span in which an inode was outside the subtree, or deleted.
type exile struct {
	model.Span
	ino fs.Ino
}

func (m *mount) watchSubtree() {
	top, now := must.Get(m.View().Child(fs.RootIno, sharedDir)), m.tick()
	for i := range m.exiles {
		e := &m.exiles[i]
		switch within, _ := m.View().Within(e.ino, top); { // a deleted inode is not
		case !within && e.End < now:
			e.Span = model.Span{Begin: now, End: math.MaxInt}
		case within && e.End > now:
			e.End = now
		}
	}
}

// mayBeOutOfReach reports whether a call on the mount of a subtree has used an inode that was outside,
// deleted or never stored. The leader does not tell such a mount which of these it is.
func (m *mount) mayBeOutOfReach(k *call) bool {
	if !m.isSubtree() {
		return false
	}
	if snapshot, _ := k.ino.Snapshot(); snapshot != 0 {
		return true // readSnapshot judges that
	}
	if slices.ContainsFunc(k.inodes, m.isLostFile) {
		return true
	}
	return slices.ContainsFunc(m.exiles, func(e exile) bool {
		return e.End > k.Begin && slices.Contains(k.inodes, e.ino) || e.Begin > k.Begin && k.ino == 0 // a name has led there
	}) || k.ino == 0 && slices.ContainsFunc(m.losses, func(l loss) bool { return l.at > k.Begin })
}

// hasWorkOutOfReach is mayBeOutOfReach for any change since a call.
func (m *mount) hasWorkOutOfReach(oldest *call) bool {
	return slices.ContainsFunc(m.calls[oldest.ID-1:], func(k *call) bool {
		return k.Mount == m.id && k.changes && m.mayBeOutOfReach(k)
	})
}
