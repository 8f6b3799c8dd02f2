package world

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/seeded"
)

// These keys of Env.Reached count the comparisons. A long run fails if the audit has made none.
const (
	auditedRecord = "check of a cached record"
	auditedPin    = "check of a reported pin"
)

// audit compares a mount's cache and pins with the leader's state during the run. A check at the
// end would miss most wrong records, because later changes overwrite them.
func (m *mount) audit() {
	p := m.proc
	if !m.plan.Has(audited) || m.stalls.exempt != 0 || p.conn.Dead {
		return
	}
	m.stalls.exempt = seeded.Goroutine()
	defer func() { m.stalls.exempt = 0 }()
	for _, ino := range slices.Concat(m.files, m.dirs, []fs.Ino{m.home, p.Root()}) {
		m.auditRecords(p, ino)
	}
	m.auditPins(p)
}

// ambiguous marks an inode that the audit skips, because an operation has left its Version
// unchanged, as a rename onto itself does. The reply to that operation may overtake the reply to
// an earlier write. The cache then has the new Version with the old content for a moment. Reads
// are still right, because the mount keeps the written data until the write's reply arrives.
const ambiguous = math.MaxUint64

// noteVersion records the Version after a committed operation, or ambiguous if it has not risen.
func (w *world) noteVersion(op fs.Op, a *fs.Attr) {
	// partial: the cache takes no Version from these
	switch op.(type) {
	case *fs.Check, *fs.CheckName, *fs.Remap, *fs.UpdateAtime:
		return
	}
	if a.Version > w.versions[a.Ino] {
		w.versions[a.Ino] = a.Version
	} else {
		w.versions[a.Ino] = ambiguous
	}
}

// auditRecords checks that cached records with the leader's Version have the leader's content.
func (m *mount) auditRecords(p *process, ino fs.Ino) {
	c := p.Probe().Cache
	before, committed := c.IsCommitted(ino)
	if !committed || m.versions[ino] == ambiguous {
		return
	}
	wrong, _ := cache.Read(c, ino, func(v state.View) (string, error) { return m.difference(v, ino), nil }) // it may have none
	if after, committed := c.IsCommitted(ino); wrong != "" && committed && after == before && !p.conn.Dead {
		m.failf("cache: inode %d on mount %s has %s", ino, m.link.Name, wrong)
	}
}

// difference says how the cached copy of an inode differs from the committed one. It returns ""
// if they agree, if their Versions differ, or if the inode is not cached.
func (w *world) difference(cached state.View, ino fs.Ino) string {
	v := w.View().Whole()
	got, err := cached.Getattr(ino)
	want, _ := v.Getattr(ino) // a deleted inode has no Version
	if err != nil || want.Ino == 0 || got.Version != want.Version {
		return ""
	}
	w.Reached[auditedRecord]++
	if got.Size != want.Size || got.Mode != want.Mode || got.UID != want.UID || got.Nlink != want.Nlink {
		return fmt.Sprintf("%+v instead of %+v", got, want)
	}
	gotValue, _ := cached.Getxattr(ino, xattrName) // nil if there is none
	if value, _ := v.Getxattr(ino, xattrName); !bytes.Equal(gotValue, value) {
		return fmt.Sprintf("the extended attribute %v instead of %v", gotValue, value)
	}
	if got.IsDir() {
		for _, name := range names {
			gotChild, err := cached.Child(ino, name)
			if child, _ := w.View().Child(ino, name); err == nil && gotChild != child {
				return fmt.Sprintf("%d instead of %d under the name %s", gotChild, child, name)
			}
		}
	} else if layout, err := cached.Layout(ino, 0, fs.SizeMax); err == nil {
		return w.contentDifference(layout, must.Get(v.Layout(ino, 0, fs.SizeMax)))
	}
	return ""
}

func (w *world) contentDifference(got, want *fs.Layout) string {
	same := func(a, b fs.Extent) bool {
		return a.Off == b.Off && a.Len == b.Len && a.Blob == b.Blob && a.BlobOff == b.BlobOff && bytes.Equal(a.Data, b.Data)
	}
	if slices.EqualFunc(got.Extents, want.Extents, same) || !w.hasBlobs(got) { // compaction keeps the Version
		return ""
	}
	if a, b := w.content(got), w.content(want); !bytes.Equal(a, b) {
		return fmt.Sprintf("the content %v instead of %v", w.blocks.decode(a), w.blocks.decode(b))
	}
	return ""
}

// auditPins checks that the leader has each pin that the mount counts as reported.
func (m *mount) auditPins(p *process) {
	began, pins, session := time.Now(), p.Probe().Pins, p.Session()
	if m.isSubtree() || !p.conn.IsAttached() || len(m.losses) > 0 || m.ended[session] != 0 || session == 0 {
		return
	}
	for _, ino := range pins.All() {
		if pins.IsUnreported(ino) {
			continue
		}
		if m.Reached[auditedPin]++; slices.Contains(m.Leader().Probe().Pins(session), ino) {
			continue
		}
		if _, err := m.View().Getattr(ino); err == nil && time.Now().Equal(began) { // otherwise a lock has delayed the audit
			m.failf("pin: mount %s counts the pin of inode %d as reported, but the leader lacks it", m.link.Name, ino)
		}
	}
}

// auditTurnover checks that a process has dropped its last session before it asks for the next one.
func (m *mount) auditTurnover(from *cluster.Conn) {
	p := m.proc
	if !m.plan.Has(audited) || p == nil || p.conn != from { // or the process is starting
		return
	}
	c := p.Probe().Cache
	for _, ino := range c.Leased() { // after a crash it has the leases of its predecessor, without records
		if _, _, ok := c.LastKnown(ino); ok && !from.Dead {
			m.failf("cache: mount %s opens a session, and still has the last one's record of inode %d", m.link.Name, ino)
		}
	}
}
