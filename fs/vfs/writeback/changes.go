package writeback

import (
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// changes are the unflushed changes of one file, on top of its committed attributes. Inode.mu must
// be held for all fields and methods.
//
// While a file has unflushed data, a change of its attributes is committed in the same transaction
// as that data. Until then it waits in pending, which has the final value of each attribute.
type changes struct {
	attr       fs.Attr        // as cached, or else the newest seen; Ino is 0 before the first reply
	dirty      dirty.Segments // written, and not packed into a flush yet
	pending    *fs.Setattr    // attributes that were set after the dirty data was written
	rightsBy   fs.Actor       // has set the mode and the owner in pending
	inFlight   []*part        // in the order of their flushes
	removes    Privileges     // that the commit of the dirty data removes from the file
	mtime      fs.Time        // of the last write, while something is unflushed
	dirtiedAt  time.Time      // of the oldest dirty byte, or of pending
	unreserved bool           // the dirty data has pages of a mapping, for which no space was reserved
	// tree is the quota tree of the file at its last write; 0: none. Files of one tree have the same policy.
	// If the tree was unknown, this is the file's own number, so that it shares no blob.
	tree fs.Ino
	// forTrash says that the file has a name, or has lost it with dirty changes that the trash needs.
	forTrash bool
}

const times = fs.SetAtime | fs.SetMtime

// isDirty reports whether data or attributes wait to be packed into a flush.
func (c *changes) isDirty() bool { return len(c.dirty) > 0 || c.pending != nil }

// unflushed reports whether anything is dirty or in flight.
func (c *changes) unflushed() bool { return c.isDirty() || len(c.inFlight) > 0 }

// size returns the file size that this mount shows.
func (c *changes) size() uint64 { return max(c.attr.Size, c.end()) }

// end returns the offset after the last unflushed byte.
func (c *changes) end() uint64 {
	end := c.dirty.End()
	for _, p := range c.inFlight {
		end = max(end, p.segs.End())
	}
	return end
}

// keepIfNewest stores a, unless attr has a higher Version.
func (c *changes) keepIfNewest(a fs.Attr) {
	if a.Version >= c.attr.Version {
		c.setAttr(a)
	}
}

func (c *changes) setAttr(a fs.Attr) { c.attr, c.forTrash = a, c.forTrash || a.Nlink > 0 }

// mergedAttr returns attr with all unflushed changes applied (DESIGN.md, invariants 4 and 5).
func (c *changes) mergedAttr() fs.Attr {
	a := c.attr
	if !c.unflushed() {
		return a
	}
	for _, p := range c.inFlight {
		applyWrites(&a, p.segs, p.mtime, p.removes)
		if p.set != nil {
			p.set.Apply(&a)
		}
	}
	applyWrites(&a, c.dirty, c.mtime, c.removes)
	if c.pending != nil {
		c.pending.Apply(&a)
	}
	a.Size, a.Ctime = c.size(), c.ctime()
	// Unflushed data may replace what is mapped already. So this is an estimate, but never 0 if
	// there are bytes.
	a.Used = max(a.Used, min(a.Size, a.Used+uint64(c.bytes())))
	return a
}

// ctime returns the ctime that programs see. The leader takes the time of each operation as it comes,
// so this is the time of the newest unflushed change, and no flush changes it. A change that bypasses
// the unflushed ones leaves its time among them (keepCtime), unless it removes the last name.
func (c *changes) ctime() (t fs.Time) {
	if !c.unflushed() || c.attr.Nlink == 0 {
		t = c.attr.Ctime
	}
	add := func(segs dirty.Segments, mtime fs.Time, set *fs.Setattr) {
		if len(segs) > 0 {
			t = max(t, mtime)
		}
		if set != nil {
			t = max(t, set.Time)
		}
	}
	for _, p := range c.inFlight {
		add(p.segs, p.mtime, p.set)
	}
	add(c.dirty, c.mtime, c.pending)
	return t
}

// hasData reports whether any bytes are unflushed, and not only attributes.
func (c *changes) hasData() bool { return c.end() > 0 }

// bytes returns the size of the unflushed data.
func (c *changes) bytes() int64 {
	bytes := c.dirty.Bytes()
	for _, p := range c.inFlight {
		bytes += p.segs.Bytes()
	}
	return bytes
}

// hasRightsOfOthers reports whether somebody else has set a pending mode or owner. That must become an
// operation of its own, because an operation has one actor.
func (c *changes) hasRightsOfOthers(by fs.Actor) bool {
	return c.pending != nil && c.pending.Set&^times != 0 && c.rightsBy != by
}

// setPending merges s into pending. A chown can clear the setuid and setgid bits, so the merged
// change holds the resulting mode.
func (c *changes) setPending(s fs.Setattr) {
	a := c.mergedAttr()
	s.Time = max(s.Time, a.Ctime) // the reply to a change may arrive after a later one
	s.Apply(&a)
	if earlier := c.pending; earlier != nil {
		if s.Set&fs.SetAtime == 0 {
			s.Atime = earlier.Atime
		}
		if s.Set&fs.SetMtime == 0 {
			s.Mtime = earlier.Mtime
		}
		s.Set |= earlier.Set
	}
	if s.Set&(fs.SetMode|fs.SetUID|fs.SetGID) != 0 {
		s.Set |= fs.SetMode
		s.Mode, s.UID, s.GID = a.Mode, a.UID, a.GID
	}
	s.KillPriv = false
	c.pending = &s // parts share it, so it is replaced and never changed
}

// noteModified records that the content changed at t. That overrides a pending mtime.
func (c *changes) noteModified(t fs.Time) {
	c.mtime = max(c.mtime, t)
	if c.pending == nil {
		return
	}
	s := *c.pending
	if s.Set &^= fs.SetMtime; s.Set == 0 {
		c.pending = nil
		return
	}
	s.Time = max(s.Time, c.mtime)
	c.pending = &s
}

// removePrivileges records that the commit of the dirty data must remove p from the file.
func (c *changes) removePrivileges(p Privileges) {
	if c.removes |= p; p&SetID != 0 {
		c.clearPendingSetID()
	}
}

func (c *changes) resetRemovesIfClean() {
	if len(c.dirty) == 0 {
		c.removes = 0
	}
}

// clearPendingSetID clears the set-id bits of a pending mode, because a later change clears them.
func (c *changes) clearPendingSetID() {
	if c.pending != nil && c.pending.Set&fs.SetMode != 0 {
		s, a := *c.pending, fs.Attr{Type: fs.TypeRegular, Mode: c.pending.Mode}
		a.KillPriv()
		s.Mode = a.Mode
		c.pending = &s
	}
}

// applyWrites updates a as the commit of segs will, except for the size and the ctime.
func applyWrites(a *fs.Attr, segs dirty.Segments, mtime fs.Time, removes Privileges) {
	if len(segs) == 0 {
		return
	}
	a.Mtime = mtime
	if removes&SetID != 0 {
		a.KillPriv()
	}
}

// Privileges are the set-id bits and file capabilities, which a write removes; see "Set-id bits and
// capabilities" in ../DESIGN.md.
type Privileges uint8

const (
	// SetID are the set-id bits, which a writer without CAP_FSETID clears.
	SetID Privileges = 1 << iota
	// Capabilities are removed by every write(2), but not by a store through a mapping.
	Capabilities
)
