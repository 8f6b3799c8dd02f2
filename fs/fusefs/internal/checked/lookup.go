package checked

import (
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

// IsSettled reports whether the system call has looked up no name that another mount has changed since.
func (l *Lookup) IsSettled() bool {
	p := l.repeat
	if p == nil || len(p.names) == 0 {
		return false
	}
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	_, hasSource := p.found[p.names[0]]
	return nameOf(l.r) == p.names[0] || hasSource && slices.Contains(p.kept, p.names[0].Dir)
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
