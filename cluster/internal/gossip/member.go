package gossip

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
)

// Member is what gossip knows about a node.
type Member struct {
	fs.NodeInfo
	Gossip  string // host:port of the node's gossip
	Version string
	Cluster string // id; empty if the node belongs to no cluster yet
	Expect  int    // --bootstrap-expect; see Candidate
	Applied uint64 // Raft index
	// Recovered tells when the cluster was recovered last after it had lost most voters: a higher number
	// means later, and 0 never.
	Recovered uint64
	// Since is when State last changed, by this machine's clock.
	Since time.Time
}

// Candidate reports whether the node waits to found a cluster.
func (m *Member) Candidate() bool { return m.Expect > 0 && m.Cluster == "" }

const (
	// reportsMax is how many reports all nodes together make in a second. The rounds of gossip have no
	// space for more, and members whose reports come late would be taken for suspect.
	reportsMax = 25
	// forgetAfter is how long dead members stay in the list.
	forgetAfter = 24 * time.Hour
	membersMax  = 1024 // if there are more, those dead for longest are removed first
)

// table is the list of members. memberlist's events update it.
//
// Invariant: it has at most membersMax entries, unless all of them are alive.
type table struct {
	mu       sync.Mutex
	members  map[fs.NodeID]*memberEntry
	changed  broadcast.Change // see Ring.Changed
	foreign  map[string]bool  // gossip addresses; see sawForeign
	interval time.Duration    // between two reports of a member; longer in clusters of more than reportsMax nodes
}

type memberEntry struct {
	Member
	reportedAt time.Time // time of the last report
	leaving    bool
}

func newTable() *table {
	return &table{members: make(map[fs.NodeID]*memberEntry), foreign: map[string]bool{}, interval: reportInterval}
}

// alive records a report from a living node and returns the node's previous state.
func (t *table) alive(id fs.NodeID, gossip string, r report, now time.Time) fs.NodeState {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.members[id]
	if e == nil {
		e = &memberEntry{}
		t.members[id] = e
		t.evictGone(now)
	}
	before := e.Member
	delete(t.foreign, before.Gossip)
	delete(t.foreign, gossip)
	e.Member = Member{
		NodeInfo: fs.NodeInfo{ID: id, Addr: r.addr, Zone: r.zone, State: fs.NodeAlive, Load: r.load, Directory: r.directory},
		Gossip:   gossip, Version: r.version, Cluster: r.cluster, Expect: int(r.expect), Applied: r.applied,
		Recovered: r.recovered, Since: before.Since,
	}
	e.reportedAt, e.leaving = now, r.leaving
	if before.State != fs.NodeAlive {
		e.Since = now
	}
	if before.State != e.State || before.Addr != e.Addr || before.Zone != e.Zone || before.Directory != e.Directory ||
		before.Cluster != e.Cluster || before.Expect != e.Expect {
		t.notifyChange()
	}
	return before.State
}

// markGone records that memberlist has removed a node. Its state becomes left if its last report
// said so, otherwise dead.
func (t *table) markGone(id fs.NodeID, now time.Time) (Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.members[id]
	if e == nil {
		return Member{}, false
	}
	delete(t.foreign, e.Gossip)
	e.State = fs.NodeDead
	if e.leaving {
		e.State = fs.NodeLeft
	}
	e.Since = now
	t.notifyChange()
	return e.Member, true
}

// sawForeign is called for a message about a node of another cluster. If that node has the name and
// the address of a member that has become silent, it replies to memberlist's probes in the member's
// place. The member would never be declared dead, and could not return at another address. So
// nothing is sent to that address until the member reports again, or is declared dead.
func (t *table) sawForeign(id fs.NodeID, gossip string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.members[id]; e != nil && e.Gossip == gossip && t.at(e, now).State == fs.NodeSuspect {
		t.foreign[gossip] = true
	}
}

func (t *table) isForeign(gossip string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.foreign[gossip]
}

// reportEvery returns the time between two reports of a member.
func (t *table) reportEvery() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.interval
}

// at returns a member as it is now. A living member that has made no report for three intervals is
// suspect.
func (t *table) at(e *memberEntry, now time.Time) Member {
	m := e.Member
	if silence := 3 * t.interval; m.State == fs.NodeAlive && now.Sub(e.reportedAt) > silence {
		m.State, m.Since = fs.NodeSuspect, e.reportedAt.Add(silence)
	}
	return m
}

func (t *table) get(id fs.NodeID, now time.Time) Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.members[id]; e != nil {
		return t.at(e, now)
	}
	return Member{}
}

// list returns copies of the members, ordered by id.
func (t *table) list(now time.Time) []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evictGone(now)
	members := make([]Member, 0, len(t.members))
	for _, e := range t.members {
		members = append(members, t.at(e, now))
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return members
}

func (t *table) watch() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed.Next()
}

func (t *table) notifyChange() {
	t.changed.Announce()
	alive := 0
	for _, e := range t.members {
		if e.State == fs.NodeAlive {
			alive++
		}
	}
	t.interval = max(reportInterval, time.Duration(alive)*time.Second/reportsMax)
}

// evictGone removes members that have been dead or left for long. If there are still too many
// members, it removes more of the dead, longest dead first.
func (t *table) evictGone(now time.Time) {
	var gone []*memberEntry
	for id, e := range t.members {
		if !e.State.IsGone() {
			continue
		}
		if now.Sub(e.Since) > forgetAfter {
			delete(t.members, id)
			continue
		}
		gone = append(gone, e)
	}
	if len(t.members) <= membersMax {
		return
	}
	slices.SortFunc(gone, func(a, b *memberEntry) int { return a.Since.Compare(b.Since) })
	for _, e := range gone[:min(len(gone), len(t.members)-membersMax)] {
		delete(t.members, e.ID)
	}
}
