package lease

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
)

// world is a model of everything around the two halves of the protocol: two mounts, successive
// leaders, the messages between them, and one file whose content is a number. Table and Holder are
// the real ones. The explorer chooses every step.
//
// ghost is the content that the file would have on a single machine: it changes at the moment in
// which a write takes effect. A read must return a value that the ghost had between the read's call
// and its return.
type world struct {
	rules   rules
	value   int // committed
	version int // of value
	ended   map[fs.SessionID]bool
	done    map[string]bool // transactions that were decided
	ghost   int
	table   *Table // of the present leader
	term    int    // of the present leader
	mounts  []*mount
	rpcs    []*rpc
	up      map[fs.SessionID][]message // from each session to the present leader
	down    map[fs.SessionID][]Recall
	crash   int    // how many leaders may still die
	lapse   int    // how many sessions may still time out
	spare   int    // how many leases may still be released without a revocation
	turns   int    // how many releases may still be deferred
	secret  bool   // the first mount has created the file, or will, and the others cannot reach it yet
	takes   bool   // the sessions are courteous: when their time is over, the leader takes shared leases
	broken  string // the first violation; empty if there is none
}

// rules switches off single rules of the protocol, to prove that the explorer notices.
type rules struct {
	keepOvertaken bool // a mount accepts grants that were overtaken by their revocation
	ackUnflushed  bool // a mount releases a lease before it has flushed
	grantEarly    bool // there is no grace period
	useAfterTime  bool // a mount uses its leases after the time of its session
	changeOpenly  bool // a change waits for no leases
	leavePages    bool // a page that came while pages were dropped is not dropped again
	fillAnyway    bool // a page is accepted without a lease
	dropOnce      bool // dropping pages does not wait for READs
	toldEarly     bool // the grace period ends before the last list of leases is complete
	keepShared    bool // a mount keeps a shared lease during a direct change
	overtake      bool // a direct change may overtake the release that keeps a shared lease
	readLate      bool // a read counts although another session has changed the file since it was decided
	keepLapsed    bool // a courteous mount uses a shared lease again when a keepalive is acknowledged
	reclaimLapsed bool // a courteous mount reclaims a shared lease after its time was over
	acceptLapsed  bool // a courteous mount accepts grants that were on their way while its time was over
	upgradeLapsed bool // a shared lease becomes exclusive while the mount's time is over
	grantLate     bool // a transaction that creates the file is proposed even if its mount gets no lease
}

type message struct {
	hello Grant // one of the leases that the mount lists when it attaches
	told  bool  // the end of that list
	ack   Ack
}

// rpc is a call from a mount to the leader.
type rpc struct {
	mount   *mount
	kind    string // read, page, own (get an exclusive lease), write, flush, create (the first flush of a new file)
	id      string
	value   int
	version int
	mark    Mark
	term    int // of the leader that received it; 0: on its way
	asked   *Request
	grant   Grant // for create
	back    bool  // the reply is on its way back
	err     bool
}

func (c *rpc) wantsLease() bool {
	return slices.Contains([]string{"read", "page", "own", "upgrade", "acquire"}, c.kind)
}

type mount struct {
	id     fs.SessionID
	holder *Holder
	now    time.Duration
	term   int // of the leader that the mount is attached to
	cached int // cached content; valid under a lease
	known  int // the highest version in any reply
	dirty  bool
	script []string
	next   int
	gone   bool

	call  *rpc // the call of the script's operation, if it waits for the leader
	flush *rpc
	use   *Use // set while the script's operation works under a lease
	seen  map[int]bool
	txs   int

	leases int   // how many were released completely; numbers the present one
	page   *page // in the mount's kernel; nil: none
	fill   *fill // set while the script's operation waits for a page
	pass   bool  // the kernel is dropping the page
	again  bool  // the page may have come too late for that: drop it once more
}

// page is a page in the kernel's page cache, which a memory mapping reads without asking the mount.
type page struct {
	value  int
	behind bool // it came while the kernel was dropping pages, and may be missed
}

// fill is a READ for the page. The kernel keeps the page locked until the reply.
type fill struct {
	lease  int  // number of the lease that covers the read; -1: none
	behind bool // the READ came while the kernel was dropping pages
	have   bool // value is valid
	sure   bool // the mount has replied; the kernel does not have the page yet
	value  int
}

func newWorld(r rules, crashes, lapses int, scripts ...[]string) *world {
	w := &world{rules: r, ended: map[fs.SessionID]bool{}, done: map[string]bool{}, crash: crashes, lapse: lapses,
		table: NewTable(nil), term: 1,
		up: map[fs.SessionID][]message{}, down: map[fs.SessionID][]Recall{}}
	for i, s := range scripts {
		m := &mount{id: fs.SessionID(i + 1), holder: NewHolder(), script: s, term: 1}
		m.holder.Renew(0, 10)
		m.holder.Attached(1)
		w.mounts = append(w.mounts, m)
	}
	return w
}

type choice struct {
	format string // of its name, which is needed only after a violation
	args   []any
	do     func()
}

// choices returns all steps that are possible now, in a fixed order.
func (w *world) choices() (list []choice) {
	list = make([]choice, 0, 8)
	add := func(do func(), format string, args ...any) {
		list = append(list, choice{format, args, do})
	}
	for _, m := range w.mounts {
		w.mountChoices(m, add)
	}
	for _, c := range w.rpcs {
		switch {
		case c.back:
			add(func() { w.reply(c) }, "answer %s", c.id)
		case c.term != w.term:
			add(func() { w.arrive(c) }, "arrive %s", c.id)
		case c.asked.Decided():
			add(func() { w.execute(c) }, "execute %s", c.id)
		}
	}
	for _, m := range w.mounts {
		if s := m.id; len(w.up[s]) > 0 {
			add(func() { w.receive(s) }, "leader hears %d", s)
		}
	}
	if w.table.unfinished() {
		add(func() { w.table.Step(); w.takeRecalls() }, "leader goes on with what Drop and Told have left")
	}
	if w.crash > 0 {
		add(w.die, "leader dies")
	}
	return list
}

func (w *world) mountChoices(m *mount, add func(func(), string, ...any)) {
	if m.gone {
		return
	}
	if len(w.down[m.id]) > 0 && m.term == w.term {
		add(func() { w.recalled(m) }, "%d hears a recall", m.id)
	}
	if m.term != w.term {
		add(func() { w.attach(m) }, "%d attaches", m.id)
	}
	if _, leaving := m.holder.Leaving(1); w.spare > 0 && !leaving && m.holder.Held(1).Mode > None {
		add(func() { w.spare--; m.holder.Unwanted(1, None) }, "%d has no more use for its lease", m.id)
		if m.holder.Held(1).Mode == Exclusive {
			add(func() { w.spare--; m.holder.Unwanted(1, Shared) }, "%d follows an optional revocation", m.id)
		}
	}
	if m.holder.Deferred(1) {
		add(func() { m.holder.Defer(1, false) }, "%d's turn is over", m.id)
	}
	if m.holder.Closable(1) && (!m.dirty || w.rules.ackUnflushed) {
		add(func() { m.holder.Close(1) }, "%d closes", m.id)
	}
	if m.term == w.term && m.holder.Idle(1) {
		w.passChoices(m, add)
	}
	if m.dirty && m.flush == nil {
		add(func() { w.startFlush(m) }, "%d flushes", m.id)
	}
	switch {
	case m.fill != nil:
		w.fillChoices(m, add)
	case m.use != nil:
		add(func() { w.finish(m) }, "%d finishes", m.id)
	case m.next < len(m.script) && m.script[m.next] == "direct" && (m.dirty || w.isLowering(m)): // it waits
	case m.call == nil && m.next < len(m.script) && (!w.secret || m == w.mounts[0]):
		add(func() { w.begin(m) }, "%d begins %s", m.id, m.script[m.next])
	}
	if w.lapse > 0 && m.now == 0 {
		add(func() { m.now = 10; w.lapse-- }, "%d's time is over", m.id)
	}
	if m.now > 0 && w.takes {
		w.absenceChoices(m, add)
	} else if m.now > 0 && !w.ended[m.id] {
		add(func() { w.expire(m) }, "leader ends %d", m.id)
		add(func() { m.now = 0 }, "%d is answered after all", m.id)
	}
}

func (w *world) clock(m *mount) time.Duration {
	if w.rules.useAfterTime {
		return 0
	}
	return m.now
}

func (w *world) setGhost(v int) {
	w.ghost = v
	for _, m := range w.mounts {
		if m.seen != nil {
			m.seen[v] = true
		}
	}
}

// begin starts the next operation of the script, under a lease or with a call to the leader.
func (w *world) begin(m *mount) {
	m.seen = map[int]bool{w.ghost: true}
	if m.script[m.next] == "create" {
		m.holder.Create(1)
		w.writeLocal(m)
		return
	}
	if m.script[m.next] == "guess" { // a call for another file guesses this one; the script does not wait
		w.send(m, "upgrade", 0)
		w.returned(m, -1)
		return
	}
	if m.script[m.next] == "acquire" { // a call gets the exclusive lease, and then changes nothing
		w.send(m, "acquire", 0)
		w.returned(m, -1)
		return
	}
	if m.script[m.next] == "map" {
		w.beginMap(m)
		return
	}
	if m.script[m.next] == "direct" {
		w.sendDirect(m)
		return
	}
	want, kind := Shared, "read"
	if m.script[m.next] != "read" {
		want, kind = Exclusive, "own"
	}
	if u, ok := m.holder.Begin(1, want, w.clock(m)); ok {
		m.use = &u
		return
	}
	m.call = w.send(m, kind, 0)
}

// finish completes an operation under a lease.
func (w *world) finish(m *mount) {
	if m.script[m.next] == "read" {
		w.returned(m, m.cached)
	} else {
		w.writeLocal(m)
	}
	if m.use != nil {
		m.use.Done()
		m.use = nil
	}
}

func (w *world) writeLocal(m *mount) {
	m.cached, m.dirty, m.page = int(m.id)*100+m.next, true, nil // its kernel drops the page
	w.setGhost(m.cached)
	w.returned(m, -1)
}

func (w *world) returned(m *mount, v int) {
	if v >= 0 && !m.seen[v] {
		w.broken = fmt.Sprintf("mount %d read %d; between call and return the file held only %v", m.id, v,
			slices.Sorted(maps.Keys(m.seen)))
	}
	m.next++
	m.seen = nil
}

func (w *world) send(m *mount, kind string, v int) *rpc {
	m.txs++
	c := &rpc{mount: m, kind: kind, id: fmt.Sprintf("%d.%d %s", m.id, m.txs, kind), value: v, mark: m.holder.Leave()}
	w.rpcs = append(w.rpcs, c)
	return c
}

// isLowering reports whether the leader has yet to learn that a mount keeps only a shared lease.
func (w *world) isLowering(m *mount) bool {
	return !w.rules.overtake && slices.ContainsFunc(w.up[m.id], func(msg message) bool { return msg.ack.Mode == Shared })
}

func (w *world) sendDirect(m *mount) {
	if !w.rules.keepShared {
		m.holder.BeginDirect()
	}
	m.call = w.send(m, "write", int(m.id)*100+m.next)
}

func (w *world) startFlush(m *mount) {
	kind := "flush"
	if w.secret {
		kind = "create"
	}
	m.flush = w.send(m, kind, m.cached)
}

// arrive delivers a call to the leader. Calls to a leader that died arrive again at the next one.
func (w *world) arrive(c *rpc) {
	c.term = w.term
	if w.ended[c.mount.id] {
		c.back, c.err = true, true
		return
	}
	c.asked = &Request{Session: c.mount.id, Ino: 1}
	if c.kind == "create" { // the inode that is created is not waited for, but its mount gets a lease on it
		c.asked.state = finished
		if c.grant = w.table.Born(c.mount.id, 1, true); c.grant.Mode == None && !w.rules.grantLate {
			c.term = 0 // the leader refuses the call, and the mount repeats it
		}
		w.takeRecalls()
		return
	}
	switch c.kind {
	case "read":
		c.asked.Kind, c.asked.Mode = Hold, Shared
	case "page":
		c.asked.Kind, c.asked.Mode, c.asked.Page = Hold, Shared, true
	case "own", "acquire":
		c.asked.Kind, c.asked.Mode = Hold, Exclusive
	case "upgrade":
		if w.table.Holds(c.mount.id, 1) != Shared || w.table.Available(c.mount.id, 1) != Exclusive {
			c.asked.state = finished
			return
		}
		c.asked.Kind, c.asked.Mode = Hold, Exclusive
	default:
		c.asked.Kind = Change
		if w.rules.changeOpenly {
			c.asked.Kind = Stray
		}
	}
	w.table.Ask(c.asked)
	w.takeRecalls()
}

func (w *world) takeRecalls() {
	for recalls, _ := w.table.Take(); len(recalls) > 0; recalls, _ = w.table.Take() {
		for _, r := range recalls {
			if w.ended[r.Session] { // the leader releases the lease in its place
				w.table.Ack(r.Session, Ack{Ino: r.Ino, Seq: r.Seq})
			} else {
				w.down[r.Session] = append(w.down[r.Session], r)
			}
		}
	}
}

// execute reads or changes the state for a call whose request was decided.
func (w *world) execute(c *rpc) {
	c.back = true
	switch {
	case w.ended[c.mount.id]:
		c.err = true
	case c.wantsLease():
		c.value, c.version = w.value, w.version
		if !w.rules.readLate && w.table.Overtaken(c.mount.id, 1) {
			c.back, c.term = false, 0
		}
	case !w.done[c.id]:
		w.done[c.id] = true
		w.version++
		w.value, c.version = c.value, w.version
		if c.kind == "write" {
			w.setGhost(c.value)
		}
	}
	if c.asked.Kind == Change || c.asked.Kind == Stray {
		w.table.End(c.asked)
		w.takeRecalls()
	}
}

// reply delivers the reply of a call to its mount.
func (w *world) reply(c *rpc) {
	m := c.mount
	w.rpcs = slices.DeleteFunc(w.rpcs, func(o *rpc) bool { return o == c })
	kept := false
	if c.wantsLease() {
		if w.rules.keepOvertaken {
			clear(m.holder.lastRevoked)
		}
		g := c.asked.grantOr()
		had := w.takes && m.holder.Held(1).Mode > None // the names of a directory stay, whatever the reply has
		kept = (w.rules.upgradeLapsed || m.holder.MayUpgrade(g, w.clock(m))) && m.holder.Granted(c.mark, uint64(c.term), g) && !had
	}
	if c.kind == "create" && !c.err {
		w.secret = false // from now on the mount may release its lease on the directory
		m.holder.Granted(c.mark, uint64(c.term), c.grant)
	}
	m.holder.Back()
	if m.gone {
		return
	}
	if c.err {
		w.lose(m)
		return
	}
	old := c.version < m.known
	m.known = max(m.known, c.version)
	if kept && !m.dirty && !old {
		m.cached = c.value
	}
	switch c.kind {
	case "page":
		m.call = nil
		w.filled(m, c, kept, old)
	case "read":
		m.call = nil
		if old && !m.dirty { // older than a change of this mount that was acknowledged since: ask again
			m.call = w.send(m, "read", 0)
			return
		}
		if m.dirty { // the mount's own changes hide the leader's content
			c.value = m.cached
		}
		w.returned(m, c.value)
	case "own":
		m.call = nil
		if u, ok := m.holder.Begin(1, Exclusive, w.clock(m)); ok {
			w.writeLocal(m)
			u.Done()
			return
		}
		m.script = slices.Clone(m.script)
		m.script[m.next] = "direct"
	case "write":
		if m.call = nil; !w.rules.keepShared {
			m.holder.EndDirect()
		}
		m.cached, m.dirty, m.page = c.value, false, nil
		w.returned(m, -1)
	case "flush", "create":
		m.flush = nil
		if m.cached == c.value {
			m.dirty = false
		}
	}
}

// grantOr returns the grant, also for a call that was refused before it had a request.
func (r *Request) grantOr() Grant {
	if r == nil {
		return Grant{}
	}
	return r.Grant
}

func (w *world) recalled(m *mount) {
	r := w.down[m.id][0]
	w.down[m.id] = w.down[m.id][1:]
	_, leaving := m.holder.Leaving(1)
	if a, now := m.holder.Recalled(r); now {
		w.up[m.id] = append(w.up[m.id], message{ack: a})
	} else if w.turns > 0 && !leaving && m.holder.Held(1).Mode == Exclusive {
		w.turns--
		m.holder.Defer(1, true)
	}
}

func (w *world) giveBack(m *mount) {
	a, ok := m.holder.GiveBack(1)
	if m.pass = false; !ok {
		if m.holder.direct == 0 {
			w.broken = "nothing to give back"
		}
		return
	}
	if a.Mode == None {
		m.leases++
	}
	w.up[m.id] = append(w.up[m.id], message{ack: a})
}

func (w *world) attach(m *mount) {
	m.term = w.term
	if w.ended[m.id] {
		w.lose(m)
		return
	}
	w.up[m.id] = nil
	if w.takes && !w.rules.reclaimLapsed {
		w.voidLapsed(m)
	}
	for _, g := range m.holder.Reclaim() { // the leader processes the list in steps
		w.up[m.id] = append(w.up[m.id], message{hello: g})
	}
	w.up[m.id] = append(w.up[m.id], message{told: true})
	if w.rules.toldEarly {
		slices.Reverse(w.up[m.id])
	}
	m.holder.Attached(uint64(w.term))
}

func (w *world) receive(s fs.SessionID) {
	msg := w.up[s][0]
	w.up[s] = w.up[s][1:]
	if w.ended[s] {
		return
	}
	switch {
	case msg.told:
		w.table.Told(s)
	case msg.hello.Mode == None:
		w.table.Ack(s, msg.ack)
	case !w.table.Reclaim(s, msg.hello.Ino, msg.hello.Mode) && !w.rules.toldEarly:
		w.broken = fmt.Sprintf("session %d cannot reclaim %v", s, msg.hello)
	}
	w.takeRecalls()
}

func (w *world) die() {
	w.crash--
	w.term++
	var live []fs.SessionID
	for _, m := range w.mounts {
		if !w.ended[m.id] && !w.rules.grantEarly {
			live = append(live, m.id)
		}
	}
	w.table = NewTable(live)
	clear(w.up)
	clear(w.down)
}

func (w *world) expire(m *mount) {
	w.ended[m.id] = true
	if m.dirty && w.ghost == m.cached {
		w.setGhost(w.value) // the write was never synced, and is lost with its mount
	}
	w.table.Drop(m.id)
	w.takeRecalls()
}

// lose tells a mount that its session has ended.
func (w *world) lose(m *mount) {
	m.gone, m.page = true, nil
	m.holder.Lose()
}

// stuck returns an error text if no step is possible but a script is not finished.
func (w *world) stuck() string {
	for _, m := range w.mounts {
		if !m.gone && m.next < len(m.script) {
			return fmt.Sprintf("nothing can happen any more, and mount %d waits for its %s", m.id, m.script[m.next])
		}
	}
	return ""
}
