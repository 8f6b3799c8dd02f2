package client

import (
	"slices"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// Nodes is what the leader has last said about the storage nodes and their space.
type Nodes struct {
	journal    atomic.Bool
	compacts   atomic.Bool
	downgrades atomic.Bool
	batchOps   atomic.Uint32
	barrier    atomic.Uint64
	note       ledger.Note[[]fs.NodeInfo] // the next process may have to find the cluster by them; may be nil

	mu       sync.Mutex
	last     fs.Event // the last one with a list of nodes
	onChange func(nodes []fs.NodeInfo, minReplicas int)
}

func (n *Nodes) update(event *fs.Event) {
	n.journal.Store(event.Journal)
	n.compacts.Store(event.Compacts)
	n.downgrades.Store(event.Downgrades)
	n.batchOps.Store(event.BatchOps)
	if event.Nodes == nil {
		return
	}
	n.mu.Lock()
	same := func(a, b fs.NodeInfo) bool { return a.ID == b.ID && a.Addr == b.Addr && a.State == b.State }
	if n.note != nil && !slices.EqualFunc(n.last.Nodes, event.Nodes, same) {
		n.note.Set(&event.Nodes)
	}
	n.last = *event
	onChange := n.onChange
	n.mu.Unlock()
	if onChange != nil {
		onChange(slices.Clone(event.Nodes), event.MinReplicas)
	}
}

// AcceptJournal reports whether the leader supports the journal; see fs.Event.Journal.
func (n *Nodes) AcceptJournal() bool { return n.journal.Load() }

// Compacts returns the last fs.Event.Compacts.
func (n *Nodes) Compacts() bool { return n.compacts.Load() }

// BatchOps returns the last fs.Event.BatchOps.
func (n *Nodes) BatchOps() int { return int(n.batchOps.Load()) }

// Downgrades returns the last fs.Event.Downgrades.
func (n *Nodes) Downgrades() bool { return n.downgrades.Load() }

// Limited reports whether the cluster has quotas, policies or little free space. Then a write must
// reserve space before its data is taken into memory.
func (n *Nodes) Limited() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.last.Limits
}

// ReserveInodes reports whether the mount may still apply operations itself although space is
// limited, within reservations.
func (n *Nodes) ReserveInodes() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.last.ReservesInodes
}

// Tight reports whether the leader must decide everything that takes space.
func (n *Nodes) Tight() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.last.Limits && !n.last.ReservesInodes
}

// List returns the storage nodes; none before the leader's first event.
func (n *Nodes) List() []fs.NodeInfo {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.last.Nodes)
}

// OnChange has fn called with each new list, and at once if there is one already. It replaces the
// previous fn.
func (n *Nodes) OnChange(fn func(nodes []fs.NodeInfo, minReplicas int)) {
	n.mu.Lock()
	n.onChange = fn
	last := n.last
	n.mu.Unlock()
	if last.Nodes != nil && fn != nil {
		fn(slices.Clone(last.Nodes), last.MinReplicas)
	}
}

// Barrier returns the last fs.Event.Barrier that was not 0.
func (n *Nodes) Barrier() uint64 { return n.barrier.Load() }
