package checked

import (
	"slices"
	"strings"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
)

const (
	// repeatPoll is how often /proc is asked whether a thread has left the system call of a repeat. The
	// kernel sends no request if it refuses the call itself.
	repeatPoll = 2 * time.Millisecond
	// quietMax is how long a repeat lasts after its last request if /proc does not show the thread.
	quietMax = 250 * time.Millisecond
	// A thread may make the same system call again and again. So a repeat also ends after repeatMax, and
	// after lookupsMax LOOKUPs during which it has kept a directory.
	repeatMax  = time.Minute
	lookupsMax = 64
)

// repeat is a system call that changes a name, and that the kernel runs again after an ESTALE. It looks
// up all names anew. Names.mu guards the fields that change.
type repeat struct {
	thread uint32
	op     protocol.Op // of the request that has failed
	call   procfs.SystemCall
	began  time.Time
	names  []fs.Name // of the request that has failed; none if the call had only resolved a path

	kept     []fs.Ino           // the directories that other mounts cannot change
	releases []func()           // of kept
	found    map[fs.Name]fs.Ino // the replies to its LOOKUPs in kept
	last     time.Time          // when its last request ended
	requests int                // in flight
	lookups  int                // since it has kept a directory
}

// joinRepeat returns the repeat that a LOOKUP belongs to, or nil. If that is going to change the name, it
// keeps the directory.
func (n *Names) joinRepeat(r *protocol.Request) *repeat {
	n.mu.Lock()
	p := n.repeatOf(r)
	if p == nil {
		n.mu.Unlock()
		return nil
	}
	p.requests++
	keepsAny := len(p.kept) > 0
	if keepsAny {
		p.lookups++
	}
	// A rename that replaces nothing has no victim, so the directory of its source is enough.
	isKept := slices.Contains(p.kept, r.Ino()) || keepsAny && p.call.RenamesWithoutReplacing()
	n.mu.Unlock()
	if isKept || !n.isChangedBy(p, r) {
		return p
	}
	if !keepsAny { // otherwise it would wait for a mount that waits for it
		r.FS().AwaitHolders(r, p.names...)
	}
	// A rename gets both directories at once, because two that wait for each other's would time out.
	dirs := []fs.Ino{r.Ino()}
	for _, name := range p.names {
		dirs = append(dirs, name.Dir)
	}
	if !n.keep(r, p, dirs) && len(dirs) > 1 { // the paths may lead to other directories now
		n.keep(r, p, dirs[:1])
	}
	return p
}

// isChangedBy reports whether a LOOKUP may be of a name that a repeat changes, and not of a directory on
// the way there.
func (n *Names) isChangedBy(p *repeat, r *protocol.Request) bool {
	if len(p.names) > 0 {
		return p.hasName(r.Name)
	}
	r.MayWait()
	return !n.conn.Can.Walks || !procfs.MayWalkPath("/proc", r.Pid)
}

// keep reports whether it could keep the directories. If not, the repeat may still win, and its requests
// report an error that lasts.
func (n *Names) keep(r *protocol.Request, p *repeat, dirs []fs.Ino) bool {
	release, err := r.FS().KeepNames(r, dirs...)
	if err != nil {
		return false
	}
	n.mu.Lock()
	p.kept, p.releases = append(p.kept, dirs...), append(p.releases, release)
	ended := !slices.Contains(n.repeats, p)
	n.mu.Unlock()
	if ended {
		release()
	}
	return true
}

// EndRepeat ends the repeat that a request belongs to, if any. OPEN calls it first: it has found its
// file, and must not keep the directory while it waits for the file's lease.
func (n *Names) EndRepeat(r *protocol.Request) {
	if !n.AnyRepeat() {
		return
	}
	n.mu.Lock()
	p := n.repeatOf(r)
	n.mu.Unlock()
	if p != nil {
		n.end(p)
	}
}

// afterRequest ends a repeat with its last request, and begins one after an ESTALE.
func (n *Names) afterRequest(r *protocol.Request, errno syscall.Errno) {
	isStale := errno == syscall.ESTALE
	if isStale || !resolvesPath(r.Op()) {
		n.EndRepeat(r)
	}
	if isStale && (r.Name != "" || resolvesPath(r.Op()) || r.Op() == protocol.OpOpen) && !n.conn.IsHelper(r.Pid) {
		n.begin(r)
	}
}

// resolvesPath reports whether the kernel may send a request before the one that makes a change.
func resolvesPath(op protocol.Op) bool {
	return op == protocol.OpLookup || op == protocol.OpGetattr || op == protocol.OpGetxattr || op == protocol.OpReadlink
}

// begin is called before a request fails with ESTALE.
func (n *Names) begin(r *protocol.Request) {
	r.MayWait()
	p := &repeat{thread: r.Pid, op: r.Op(), found: map[fs.Name]fs.Ino{}}
	if r.Op() != protocol.OpLookup && r.Name != "" {
		for _, name := range [...]fs.Name{nameOf(r), r.To} {
			if name.Dir != 0 {
				p.names = append(p.names, fs.Name{Dir: name.Dir, Name: strings.Clone(name.Name)})
			}
		}
	}
	if r.Pid == 0 {
		n.expectBlindRepeat(r, p.names)
	}
	if len(p.names) == 0 && !procfs.ChangesNames("/proc", r.Pid) {
		return
	}
	p.call = procfs.SystemCallOf("/proc", r.Pid)
	p.began = time.Now()
	p.last = p.began
	n.mu.Lock()
	defer n.mu.Unlock()
	n.repeats = append(n.repeats, p)
	n.repeatCount.Store(int32(len(n.repeats)))
	time.AfterFunc(repeatPoll, func() { n.watch(p) })
}

// expectBlindRepeat is for the threads of other PID namespaces, which all have the id 0. Their repeat could
// not remove the doubts about a name by its own LOOKUP. See DESIGN.md, "Threads without an id".
func (n *Names) expectBlindRepeat(r *protocol.Request, names []fs.Name) {
	room, now := n.room(), time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range names {
		n.told.reset(name, now, room)
	}
	if r.Op() == protocol.OpLookup {
		n.told.blindUntil = now.Add(quietMax)
	}
}

// watch ends a repeat whose thread has left the system call. Otherwise it looks again later.
func (n *Names) watch(p *repeat) {
	var call procfs.SystemCall
	if p.call.Known {
		call = procfs.SystemCallOf("/proc", p.thread)
	}
	n.mu.Lock()
	isOver, isIdle := !slices.Contains(n.repeats, p), p.requests == 0
	isQuiet, hasLooped := time.Since(p.last) > quietMax, p.lookups > lookupsMax
	n.mu.Unlock()
	hasLeft := call.Known && call != p.call || !call.Known && (isQuiet || procfs.Dying(p.thread))
	switch {
	case isOver:
	case hasLeft && isIdle || hasLooped || time.Since(p.began) > repeatMax:
		n.end(p)
	default:
		time.AfterFunc(repeatPoll, func() { n.watch(p) })
	}
}

// end lets other mounts change the directories of a repeat. It may be called twice.
func (n *Names) end(p *repeat) {
	n.mu.Lock()
	n.repeats = slices.DeleteFunc(n.repeats, func(other *repeat) bool { return other == p })
	n.repeatCount.Store(int32(len(n.repeats)))
	releases := p.releases
	p.releases = nil
	n.mu.Unlock()
	for _, release := range releases {
		release()
	}
}

// AnyRepeat reports whether the kernel may be repeating a call that changes a name.
func (n *Names) AnyRepeat() bool { return n.repeatCount.Load() > 0 }

// repeatOf returns the repeat that a request belongs to, or nil. mu is held.
func (n *Names) repeatOf(r *protocol.Request) *repeat {
	for _, p := range n.repeats {
		if p.includes(r) {
			return p
		}
	}
	return nil
}

// includes reports whether a request is a part of the repeat. All threads of other PID namespaces have the
// id 0, so their requests count only if they are about the same name or file.
func (p *repeat) includes(r *protocol.Request) bool {
	if r.Pid != p.thread || r.Start.Before(p.began) {
		return false
	}
	return p.thread != 0 || slices.Contains(p.names, nameOf(r)) ||
		p.op == protocol.OpCreate && r.Op() == protocol.OpOpen && p.found[p.names[0]] == r.Ino()
}

func (p *repeat) hasName(name string) bool {
	return slices.ContainsFunc(p.names, func(n fs.Name) bool { return n.Name == name })
}
