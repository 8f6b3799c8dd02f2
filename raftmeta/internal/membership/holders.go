package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// This file chooses the members that hold the metadata: those in Raft's configuration. The others
// only store file data. See DESIGN.md, "Who holds the metadata".

const (
	// standBys is how many members hold the metadata in addition to the voters, so that one of them can
	// replace a voter at once.
	standBys = 2
	// holdersMin is how many members hold the metadata even if they do not want to.
	holdersMin = 3
	// calledMax is how old the last Join of a member may be that gets the metadata. Members without
	// metadata send one every ten seconds.
	calledMax = 30 * time.Second
)

// holders returns how many members should hold the metadata, if there are so many.
func (r *Manager) holders() int { return r.Voters + standBys }

// caller is a member as it was when it called Join last.
type caller struct {
	fs.NodeInfo
	at time.Time
}

// callers are the members that have called Join in a leader term.
type callers struct {
	mu sync.Mutex
	by map[fs.NodeID]caller
}

func (c *callers) get(id fs.NodeID) (caller, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last, ok := c.by[id]
	return last, ok
}

func (c *callers) put(node fs.NodeInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[fs.NodeID]caller{}
	}
	c.by[node.ID] = caller{node, time.Now()}
}

// admit decides whether a node that joins holds the metadata. If so, it is in Raft's configuration
// afterwards, with its present address. The caller holds r.mu.
func (r *Manager) admit(ctx context.Context, node fs.NodeInfo) (metadata bool, err error) {
	r.callers.put(node)
	id := consensus.ServerOf(node)
	servers := r.Adapter.Servers()
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id }) {
		enough := r.holders()
		if node.Metadata == fs.MetadataNo || r.Heard()[node.ID].Load.MetaFull { // see candidate
			enough = holdersMin
		}
		optional, err := r.metadataOptional()
		if err != nil {
			return false, err
		}
		if optional && node.Metadata != fs.MetadataAlways && len(servers) >= enough {
			return false, nil
		}
	}
	return true, r.addServer(ctx, id, node.Addr)
}

// refuseSecond returns fs.ErrBusy if two processes may run with the name of a node without metadata. For
// a member in Raft's configuration, replaceServer does this.
func (r *Manager) refuseSecond(node fs.NodeInfo) error {
	last, ok := r.callers.get(node.ID)
	if !ok || last.Directory == node.Directory || last.Addr == node.Addr || time.Since(last.at) > calledMax {
		return nil
	}
	return fmt.Errorf("node %s has just called from %s with another data directory: if that process has ended, "+
		"this works within %s: %w", node.ID, last.Addr, calledMax, fs.ErrBusy)
}

// metadataOptional reports whether all members know that some of them may have no metadata.
func (r *Manager) metadataOptional() (bool, error) {
	level, err := machine.Level(r.State)
	return level >= state.LevelStorageOnly, err
}

// keepHolders makes the right number of members hold the metadata, in at most one step.
func (r *Manager) keepHolders(ctx context.Context) error {
	if optional, err := r.metadataOptional(); err != nil || !optional {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.holding()
	next := h.candidate()
	if id := h.leaving(next != nil); id != "" {
		r.Logger.Info("a member does not need to hold the metadata any more, and only stores file data from now on",
			"member", consensus.NodeOf(id))
		r.released = time.Now()
		return r.removeServer(ctx, id)
	}
	if next != nil && len(h.servers) < r.holders() {
		r.Logger.Info("a member gets the metadata", "member", next.ID)
		return r.addServer(ctx, consensus.ServerOf(*next), next.Addr)
	}
	if r.wish(r.Server) == fs.MetadataNo && h.replacesLeader() {
		r.Logger.Info("another member should lead, because this one is not to hold the metadata")
		r.log.TransferLeadership()
	}
	return nil
}

// holding is what the leader knows when it chooses who holds the metadata.
type holding struct {
	r       *Manager
	servers []raft.Server // in Raft's configuration
	zones   map[raft.ServerID]string
	count   map[string]int // servers by zone
}

func (r *Manager) holding() *holding {
	h := &holding{r: r, servers: r.Adapter.Servers(), zones: r.zones(), count: map[string]int{}}
	for _, s := range h.servers {
		h.count[h.zones[s.ID]]++
	}
	return h
}

// wish returns whether a server wants to hold the metadata; fs.MetadataAlways if it has not told this
// leader.
func (r *Manager) wish(id raft.ServerID) fs.MetadataWish {
	if id == r.Server {
		return r.Metadata
	}
	last, _ := r.callers.get(consensus.NodeOf(id))
	return last.Metadata
}

// unwilling reports whether a server should not vote if others can. Autopilot calls it.
func (r *Manager) unwilling(id raft.ServerID) bool { return r.wish(id) == fs.MetadataNo }

// replacesLeader reports whether another voter can lead in the place of an unwilling leader: all others
// are willing, so that the next leader need not do the same.
func (h *holding) replacesLeader() bool {
	willing := 0
	for _, s := range h.servers {
		if s.ID == h.r.Server {
			continue
		}
		if h.r.wish(s.ID) == fs.MetadataNo || !h.r.serverReplies(s.ID) {
			return false
		}
		willing++
	}
	return willing >= holdersMin && time.Since(h.r.began) > h.r.Timings.Release
}

// candidate returns the best member to get the metadata, or nil. It is alive, and in a zone where few
// have them.
func (h *holding) candidate() *fs.NodeInfo {
	heard, holds := h.r.Heard(), h.r.inRaft()
	var list []fs.NodeInfo
	for _, m := range h.r.Members() {
		c, ok := h.r.callers.get(m.ID)
		m.State, m.Load = heard[m.ID].State, heard[m.ID].Load
		can := space.Of(&m)
		if !ok || time.Since(c.at) > calledMax || c.Metadata == fs.MetadataNo && len(h.servers) >= holdersMin ||
			m.State != fs.NodeAlive || !can.TakesEntries || !can.Keeps || holds[m.ID] {
			continue
		}
		list = append(list, c.NodeInfo)
	}
	if len(list) == 0 {
		return nil
	}
	best := slices.MinFunc(list, func(a, b fs.NodeInfo) int {
		return cmp.Or(cmp.Compare(reluctance(a.Metadata), reluctance(b.Metadata)),
			cmp.Compare(h.count[a.Zone], h.count[b.Zone]), cmp.Compare(a.ID, b.ID))
	})
	return &best
}

// reluctance orders wishes: members that want the metadata come first.
func reluctance(w fs.MetadataWish) int {
	switch w {
	case fs.MetadataAlways, fs.MetadataYes:
		return 0
	case fs.MetadataNo:
		return 2
	}
	return 1
}

// leaving returns a learner that should not hold the metadata any more, or "". If another member can
// take its place, that includes one that has been silent for long.
func (h *holding) leaving(replaceable bool) raft.ServerID {
	t := &h.r.Timings
	mayRestart := time.Since(h.r.began) > t.Release && time.Since(h.r.released) > t.Release
	surplus := len(h.servers) > h.r.holders() && mayRestart
	var list []raft.ServerID
	for _, s := range h.servers {
		silent := h.r.silence(s.ID) > t.Forsake
		unwilling := h.r.wish(s.ID) == fs.MetadataNo && len(h.servers) > holdersMin && mayRestart
		if s.Suffrage != raft.Voter && (surplus || unwilling || silent && replaceable) {
			list = append(list, s.ID)
		}
	}
	if len(list) == 0 {
		return ""
	}
	return slices.MaxFunc(list, func(a, b raft.ServerID) int {
		return cmp.Or(cmp.Compare(reluctance(h.r.wish(a)), reluctance(h.r.wish(b))),
			cmp.Compare(h.r.silence(a)/t.Forsake, h.r.silence(b)/t.Forsake),
			cmp.Compare(h.count[h.zones[a]], h.count[h.zones[b]]), cmp.Compare(a, b))
	})
}
