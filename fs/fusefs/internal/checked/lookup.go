package checked

import (
	"maps"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
)

// Lookup is a LOOKUP in flight.
type Lookup struct {
	n      *Names
	r      *protocol.Request
	repeat *repeat // nil: it belongs to none
	refuse bool    // see AskForRepeat
}

// BeginLookup is called first for each LOOKUP, and End last. If a repeat is about to change the name, other
// mounts cannot change it from now on.
func (n *Names) BeginLookup(r *protocol.Request) Lookup {
	l := Lookup{n: n, r: r}
	if n.AnyRepeat() {
		l.repeat = n.joinRepeat(r)
	}
	return l
}

// Found is called before a reply with an inode, or with 0 for a name that is missing.
func (l *Lookup) Found(ino fs.Ino) {
	name, room := nameOf(l.r), l.n.room()
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	l.n.told.lookedUp(name, ino, l.r.Pid, l.r.Start, room)
	if l.refuse {
		l.n.told.distrust(name, l.r.Start, room)
	}
	if p := l.repeat; p != nil && (p.hasName(name.Name) || slices.Contains(p.kept, name.Dir)) {
		p.found[fs.Name{Dir: name.Dir, Name: strings.Clone(name.Name)}] = ino
	}
}

// IsRepeat reports whether an ESTALE would reach the program, as far as the mount can tell.
func (l *Lookup) IsRepeat() bool { return l.repeat != nil }

// AskForRepeat makes the change that follows the LOOKUP fail with ESTALE, unless that is a repeat already.
// It is called before Found.
func (l *Lookup) AskForRepeat() { l.refuse = l.repeat == nil }

// IsSettled reports whether the LOOKUP is of a repeat that has no outdated name of an inode. The kept
// directories do not prove that: their leases may have ended since the repeat has looked up its source.
func (l *Lookup) IsSettled(ino fs.Ino) bool {
	p := l.repeat
	if p == nil || len(p.names) == 0 {
		return false
	}
	l.n.mu.Lock()
	found, keepsSource := maps.Clone(p.found), slices.Contains(p.kept, p.names[0].Dir)
	l.n.mu.Unlock()
	source, hasSource := found[p.names[0]]
	for name, had := range found {
		if had == ino && name != nameOf(l.r) && !l.has(name, ino) {
			return false
		}
	}
	if nameOf(l.r) == p.names[0] { // with another inode, it may be the target of the thread's next call
		return !hasSource || source == ino
	}
	return hasSource && keepsSource
}

// has reports whether a name certainly refers to an inode now.
func (l *Lookup) has(name fs.Name, ino fs.Ino) bool {
	a, err := l.r.FS().Lookup(l.r, name.Dir, name.Name)
	return err == nil && a.Ino == ino
}

// End is called when the LOOKUP has its result.
func (l *Lookup) End() {
	if l.repeat == nil {
		return
	}
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	l.repeat.requests--
	l.repeat.last = time.Now()
}
