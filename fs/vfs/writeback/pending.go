package writeback

import (
	"context"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/session"
)

// While a file has unflushed data, a change of its attributes is committed with that data, in the
// same transaction. Until then it waits in Inode.pending, which has the final value of each
// attribute.

const times = fs.SetAtime | fs.SetMtime

// onlyTimes reports whether s changes nothing but times, as utimes(2) does. tar and rsync do that
// to every file that they write.
func onlyTimes(s *fs.Setattr) bool { return s.Set != 0 && s.Set&^times == 0 && !s.KillPriv }

// setLater leaves the attributes of s, without the size, for the data's flush. ok is false if
// nothing is unflushed, or if the session under which the request began has ended.
func (n *Inode) setLater(s fs.Setattr, origin *session.Origin) (a fs.Attr, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.gone || !n.unflushed() || origin.MayChange() != nil {
		return fs.Attr{}, false
	}
	if !n.waiting() {
		n.born = n.w.cfg.Now()
	}
	s.Time = max(s.Time, n.mtime) // the answer to a change may arrive after a later write
	n.setPending(s)
	return n.view(), true
}

// setWithData flushes the dirty data together with s, and waits for that; the operation lock is
// held. done is false if s must be sent alone: nothing is unflushed, or the data was lost, and s
// with it.
func (n *Inode) setWithData(ctx context.Context, s fs.Setattr) (a fs.Attr, done bool, err error) {
	p := packer{w: n.w, set: &s, origin: session.OriginOf(ctx)}
	flights := p.launch([]*Inode{n}, takeAll)
	if p.set != nil {
		return fs.Attr{}, false, nil
	}
	if lost, err := await(ctx, flights[len(flights)-1:]); lost != nil || err != nil {
		return fs.Attr{}, false, err
	}
	return n.Attr(), true, nil
}

// setPending merges s into the attribute changes that wait for the next flush; mu is held. A chown
// can clear the setuid and setgid bits, so the merged change holds the resulting mode.
func (n *Inode) setPending(s fs.Setattr) {
	n.durable = false
	a := n.view()
	s.Apply(&a)
	if earlier := n.pending; earlier != nil {
		if s.Set&fs.SetAtime == 0 {
			s.Atime = earlier.Atime
		}
		if s.Set&fs.SetMtime == 0 {
			s.Mtime = earlier.Mtime
		}
		s.Set, s.Time = s.Set|earlier.Set, max(s.Time, earlier.Time)
	}
	if s.Set&(fs.SetMode|fs.SetUID|fs.SetGID) != 0 {
		s.Set |= fs.SetMode
		s.Mode, s.UID, s.GID = a.Mode, a.UID, a.GID
	}
	s.KillPriv = false
	n.pending = &s // flights share it, so it is replaced and never changed
}

// changedAt records that the content changed at t, which replaces an mtime that was set before; mu
// is held.
func (n *Inode) changedAt(t fs.Time) {
	n.mtime = max(n.mtime, t)
	if n.pending == nil {
		return
	}
	s := *n.pending
	if s.Set &^= fs.SetMtime; s.Set == 0 {
		n.pending = nil
		return
	}
	s.Time = max(s.Time, n.mtime)
	n.pending = &s
}

// applyWrites changes a as the flush of segs will, except for the size.
func applyWrites(a *fs.Attr, segs dirty.Segments, mtime fs.Time, removes Privileges) {
	if len(segs) == 0 {
		return
	}
	a.Mtime, a.Ctime = mtime, max(a.Ctime, mtime)
	if removes&SetID != 0 {
		a.KillPriv()
	}
}

// applyPending changes a as s will. s may be nil.
func applyPending(a *fs.Attr, s *fs.Setattr) {
	if s != nil {
		s.Apply(a)
	}
}
