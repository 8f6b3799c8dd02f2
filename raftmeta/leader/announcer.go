package leader

import (
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// announcer tells the mounts the state of the nodes, and whether they have to reserve space.
type announcer struct {
	l  *Leader
	mu sync.Mutex // held while an event is made and sent, so that none overtakes a later one
}

// run sends the event at once after an important change, and otherwise with the next keepalive after
// each Config.NodesInterval.
func (a *announcer) run() {
	period := a.l.cfg.NodesInterval
	var last fs.Event
	var told time.Time
	tick := max(period/5, 10*time.Millisecond)
	for retry.Sleep(a.l.ctx, tick) == nil {
		a.mu.Lock()
		event := a.event()
		if lacksStorage(&event) {
			a.l.sessions.leases.NoteOutage()
		}
		if same := sameEvent(last, event); !same || time.Since(told) >= period-tick/2 {
			last, told = event, time.Now()
			a.l.sessions.tellAll(event, !same)
		}
		a.mu.Unlock()
	}
}

// announce sends the present event to all streams at once.
func (a *announcer) announce() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.l.sessions.tellAll(a.event(), true)
}

// greet sends an event to one stream, such as a new one.
func (a *announcer) greet(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s.out.Tell(a.event(), true)
}

func (a *announcer) event() fs.Event {
	event := a.l.log.Nodes()
	a.l.addLimits(&event)
	_ = a.l.local(func(s *readView) (err error) { // without the index, mounts keep an older one
		event.Index = s.index
		event.RateLimits, err = s.RateLimits()
		return err
	})
	event.Tidy = a.l.tidyNumber()
	return event
}

// lacksStorage reports whether fewer nodes work than a commit needs.
func lacksStorage(event *fs.Event) bool {
	working := 0
	for i := range event.Nodes {
		if event.Nodes[i].State.Works() {
			working++
		}
	}
	return working > 0 && working < event.MinReplicas // 0: gossip does not even know this node yet
}

func sameEvent(a, b fs.Event) bool {
	return a.MinReplicas == b.MinReplicas && a.Limits == b.Limits && a.ReservesInodes == b.ReservesInodes &&
		slices.EqualFunc(a.Nodes, b.Nodes, sameNode) && slices.Equal(a.RateLimits, b.RateLimits)
}

// sameNode compares two states of a node. Of the load it compares only whether the node takes
// blobs.
func sameNode(a, b fs.NodeInfo) bool {
	return a.ID == b.ID && a.Addr == b.Addr && a.Zone == b.Zone && a.State == b.State && a.Load.ReadOnly == b.Load.ReadOnly
}
