package kernelcache

import (
	"time"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	// raisePoll is how often NoteSize checks whether a raise has ended, and raiseWaitMax for how long.
	raisePoll    = 100 * time.Microsecond
	raiseWaitMax = 20 * time.Millisecond
)

// kernelSize is what the mount knows about the kernel's size of an open file. read(2) ends at that
// size. The kernel sends a GETATTR first, but it ignores the reply if the inode changes meanwhile.
// So the mount raises the size itself. See DESIGN.md, "The kernel's size".
type kernelSize struct {
	version uint64 // of the newest attributes in any reply
	size    uint64 // in these attributes
	sizeMax uint64 // the largest size since the last SETATTR, which the kernel may still have
	grown   bool   // the size has grown, and raiseSize has not dropped the pages since then
	shrunk  bool   // the size has fallen below the kernel's, and has not grown since then
	// extended is true if a resize by this mount has increased sizeMin since the last raise. The kernel may
	// not have processed the reply yet. For WRITEs, see extend.go.
	extended bool

	// current is true if no other mount has changed the file since this mount gave the kernel its size.
	// This mount has held a lease on the file all that time.
	current       bool
	invalidations uint64 // calls of invalidated

	raises    int    // how many are in progress
	raisingTo uint64 // the largest size among them
}

// mayBeBehind reports whether the kernel may not have been told the size in a, or may not have
// processed the reply to a resize by this mount.
func (t *fileState) mayBeBehind(a *fs.Attr) bool { return a.Size > t.sizeMin || t.kernel.extended }

// raiseSize is called after NoteSize. Afterwards the kernel's size is at least the one in a, unless
// the file was truncated meanwhile. If the size was smaller, the kernel ignores the replies to the
// GETATTRs in flight. raiseSize calls mayWait before a step that may take long.
func (c *Cache) raiseSize(a *fs.Attr, mayWait func()) {
	var needed, grown bool
	c.withOpen(a.Ino, func(t *fileState) {
		needed, grown = !t.kernel.shrunk && (!t.kernel.current || t.mayBeBehind(a)), t.kernel.grown
	})
	if !needed {
		return
	}
	if grown { // in place of the ignored reply; an old last page would end in zeros
		mayWait()
		c.Notify(a.Ino, 0)
	}
	size, invalidations := c.beginRaise(a)
	now, _, leased := c.conn.FS.Known(a.Ino) // a truncation that is not in it waits in NoteSize
	if leased {
		size = min(size, now.Size)
	}
	defer c.conn.Delays.Hurry(a.Ino)() // the kernel locks the last page
	if st := c.kernel.RaiseSize(c.conn.NodeOf(a.Ino), size); st != fuse.OK && !c.conn.Device.Dead() {
		c.conn.Logger.Warn("cannot raise the size of a file in the kernel", "ino", a.Ino, "status", st.String())
	}
	c.endRaise(a.Ino, size, leased && now.Size == size, invalidations)
}

// kernelSize returns a copy of the state of a file, if the file is open.
func (p *pages) kernelSize(ino fs.Ino) (s kernelSize, open bool) {
	open = p.withOpen(ino, func(t *fileState) { s = t.kernel })
	return s, open
}

// beginRaise returns the size to raise the kernel's to. It is smaller than the one in a if a newer
// reply has reported a truncation. The caller must pass invalidations to endRaise.
func (p *pages) beginRaise(a *fs.Attr) (size, invalidations uint64) {
	p.withOpen(a.Ino, func(t *fileState) {
		size, invalidations = min(a.Size, t.kernel.size), t.kernel.invalidations
		t.kernel.raises++
		t.kernel.raisingTo = max(t.kernel.raisingTo, size)
	})
	return size, invalidations
}

// endRaise notes that the kernel has at least the size. leased says that a lease has confirmed the
// size since beginRaise.
func (p *pages) endRaise(ino fs.Ino, size uint64, leased bool, invalidations uint64) {
	p.withOpen(ino, func(t *fileState) {
		s := &t.kernel
		s.current = leased && s.invalidations == invalidations
		s.grown = s.grown && s.size > size
		s.extended = s.extended && (t.sizeMin > size || t.writing > 0)
		t.sizeMin = max(t.sizeMin, min(size, s.size))
		if s.raises--; s.raises == 0 {
			s.raisingTo = 0
		}
	})
}

// NoteSize is called before a reply that gives the kernel the size in a. It waits for raises to a
// larger size, which would undo a truncation. The wait must be bounded: after the kernel has raised
// the size, it locks a page, and that can wait for the end of a truncation.
func (p *pages) NoteSize(a *fs.Attr) {
	if !p.recordSize(a) {
		return
	}
	for end := time.Now().Add(raiseWaitMax); time.Now().Before(end); time.Sleep(raisePoll) {
		if s, _ := p.kernelSize(a.Ino); s.raisingTo <= a.Size {
			return
		}
	}
}

// recordSize records the size in a, and reports whether a raise to a larger one is in progress.
func (p *pages) recordSize(a *fs.Attr) (raising bool) {
	p.withOpen(a.Ino, func(t *fileState) {
		s := &t.kernel
		if a.Version < s.version {
			return
		}
		if a.Size != s.size { // also by a WRITE of this mount, whose reply the kernel may not have yet
			needsReply := t.unknown || a.Size < s.sizeMax // no raise can take its place
			s.grown = a.Size > s.size && !(needsReply && t.writing == 0 && t.fills.areCurrent(a))
		}
		s.shrunk = a.Size < t.sizeMin || s.shrunk && a.Size <= s.size
		s.version, s.size, s.sizeMax = a.Version, a.Size, max(s.sizeMax, a.Size)
		raising = s.raisingTo > a.Size
	})
	return raising
}

// invalidated notes that another mount may change a file from now on.
func (c *Cache) invalidated(ino fs.Ino) {
	c.withOpen(ino, func(t *fileState) {
		t.kernel.current = false
		t.kernel.invalidations++
	})
	c.followSize(ino)
}
