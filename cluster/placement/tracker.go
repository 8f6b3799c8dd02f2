package placement

import (
	"maps"
	"math"
	"sync"
	"time"

	"dfs/fs"
)

// Smoothing of observations, and their limits.
const (
	loadHalfLife = 3 * time.Second // after this time, half of a change in load is visible
	latencyGain  = 0.2             // weight of one request in the smoothed latency
	// a node's latency is halved for every such period without requests, so that it is tried again
	latencyHalfLife   = 10 * time.Second
	failureLatencyMin = time.Second // a failed request counts as at least this latency
	// time in which a new node reaches its full share of writes
	rampDuration    = time.Minute
	trackedNodesMax = 4096 // tracked nodes
)

// Tracker records what one client observes about the nodes. Callers pass in the time, which must
// not go backwards. Its methods may be called from any goroutine.
type Tracker struct {
	mu          sync.Mutex
	nodes       map[fs.NodeID]*trackedNode
	initialized bool // after the first update; nodes that appear later are new
}

type trackedNode struct {
	addedAt  time.Time // zero if the node was in the first update
	load     fs.Load   // smoothed
	loadAt   time.Time
	inFlight int
	latency  float64 // smoothed, in nanoseconds; 0 if unknown
	usedAt   time.Time
}

// Update takes new reports about all nodes. It removes nodes that are missing from the list, unless
// they are serving a request.
func (t *Tracker) Update(nodes []fs.NodeInfo, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	listed := make(map[fs.NodeID]bool, len(nodes))
	for _, n := range nodes {
		listed[n.ID] = true
		k := t.node(n.ID)
		if k == nil {
			continue
		}
		if k.loadAt.IsZero() {
			k.load, k.loadAt = n.Load, now
			if t.initialized {
				k.addedAt = now
			}
			continue
		}
		k.smooth(n.Load, now)
	}
	maps.DeleteFunc(t.nodes, func(id fs.NodeID, k *trackedNode) bool { return !listed[id] && k.inFlight == 0 })
	t.initialized = t.initialized || len(nodes) > 0
}

// smooth moves the recorded load towards a new report, by more the older the previous report is. It
// smooths only measurements; disk space and flags are taken over as reported.
func (k *trackedNode) smooth(l fs.Load, now time.Time) {
	gain := 1 - math.Exp2(-float64(now.Sub(k.loadAt))/float64(loadHalfLife))
	towards := func(old, new float64) float64 { return old + clamp(gain)*(new-old) }
	old := k.load
	k.load, k.loadAt = l, now
	k.load.CPU = towards(old.CPU, l.CPU)
	k.load.Memory = towards(old.Memory, l.Memory)
	k.load.InFlight = uint32(math.Round(towards(float64(old.InFlight), float64(l.InFlight))))
}

// Begin registers a request to a node. Call the returned function once when the request has ended.
func (t *Tracker) Begin(id fs.NodeID, now time.Time) (end func(err error, now time.Time)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.node(id)
	if k == nil {
		return func(error, time.Time) {}
	}
	k.inFlight++
	return func(err error, end time.Time) {
		t.mu.Lock()
		defer t.mu.Unlock()
		k.inFlight--
		took := end.Sub(now)
		if err != nil {
			took = max(took, failureLatencyMin)
		}
		k.observe(took, end)
	}
}

// Count registers a request to a node, but not its duration, because that is not comparable with
// those registered by Begin. Call the returned function once when the request has ended.
func (t *Tracker) Count(id fs.NodeID) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.node(id)
	if k == nil {
		return func() {}
	}
	k.inFlight++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		k.inFlight--
	}
}

func (k *trackedNode) observe(took time.Duration, now time.Time) {
	sample := float64(max(took, 1))
	if k.latency == 0 {
		k.latency = sample
	} else {
		k.latency += latencyGain * (sample - k.latency)
	}
	k.usedAt = now
}

// Candidates adds the recorded observations to reports about nodes.
func (t *Tracker) Candidates(nodes []fs.NodeInfo, now time.Time) []Candidate {
	t.mu.Lock()
	defer t.mu.Unlock()
	cs := make([]Candidate, len(nodes))
	for i, n := range nodes {
		cs[i].NodeInfo = n
		k := t.nodes[n.ID]
		if k == nil {
			continue
		}
		if !k.loadAt.IsZero() {
			cs[i].Load.CPU, cs[i].Load.Memory, cs[i].Load.InFlight = k.load.CPU, k.load.Memory, k.load.InFlight
		}
		cs[i].InFlight = k.inFlight
		idle := max(now.Sub(k.usedAt), 0)
		cs[i].Latency = time.Duration(k.latency * math.Exp2(-math.Floor(float64(idle)/float64(latencyHalfLife))))
		if age := now.Sub(k.addedAt); !k.addedAt.IsZero() && age < rampDuration {
			cs[i].Fresh, cs[i].Ramp = true, float64(age)/float64(rampDuration)
		}
	}
	return cs
}

// node returns the record of a node, and creates it if necessary. It returns nil if there are too
// many. The caller holds mu.
func (t *Tracker) node(id fs.NodeID) *trackedNode {
	if k := t.nodes[id]; k != nil {
		return k
	}
	if len(t.nodes) >= trackedNodesMax {
		return nil
	}
	if t.nodes == nil {
		t.nodes = make(map[fs.NodeID]*trackedNode)
	}
	k := &trackedNode{}
	t.nodes[id] = k
	return k
}
