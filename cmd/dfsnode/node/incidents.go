package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta"
)

const (
	incidentsName = "INCIDENTS" // file in the data directory
	incidentsMax  = 64

	// cloneShown is how long the status shows a clone after its last start.
	cloneShown = time.Hour
	// A node that reports dropped changes ends within droppedEnds. If it is alive later, the
	// operator has dealt with it.
	droppedEnds = 3 * closeMax
	// reportTimeout limits telling the other nodes of dropped changes.
	reportTimeout = 5 * time.Second
)

// incidents are what processes that could not run as members have told this node. These processes
// have ended, so the others report them in their status. The list survives a restart.
type incidents struct {
	path string

	mu   sync.Mutex // held while the file is written
	list []fs.Incident
}

func (n *Node) openIncidents(context.Context) error {
	n.incidents.path = n.dir.sub(incidentsName)
	text, err := os.ReadFile(n.incidents.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return dirError(n.dir.path, err)
	}
	if err := json.Unmarshal(text, &n.incidents.list); err != nil {
		n.log.Warn("the list of incidents is damaged and is ignored", "file", n.incidents.path, "err", err)
		n.incidents.list = nil
	}
	return nil
}

func (l *incidents) all() []fs.Incident {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list)
}

// change removes the incidents for which remove returns true, and adds others.
func (l *incidents) change(remove func(fs.Incident) bool, add ...fs.Incident) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(add) == 0 && !slices.ContainsFunc(l.list, remove) {
		return nil
	}
	l.list = append(slices.DeleteFunc(l.list, remove), add...)
	l.list = l.list[max(len(l.list)-incidentsMax, 0):]
	text, err := json.Marshal(l.list)
	if err != nil {
		return err
	}
	return durable.WriteFile(l.path, text, 0o600)
}

// greeted records an incident if another process of this cluster has told of one.
func (n *Node) greeted(other, own cluster.Hello) {
	in := fs.Incident{Node: other.Node, Addr: other.Addr, Time: fs.TimeOf(time.Now())}
	switch {
	case other.Dropped:
		in.Kind = fs.IncidentDropped
		n.log.Error("a node has committed changes that this cluster has dropped, and has stopped: see \"dfs doctor\"", "member", in.Node, "addr", in.Addr)
	case other.IsCloneOf(own):
		in.Kind = fs.IncidentClone
		n.log.Warn("a second process was started with a copy of this node's data directory, and is refused", "addr", in.Addr)
	default:
		return
	}
	if err := n.incidents.change(func(old fs.Incident) bool { return old.Kind == in.Kind && old.Node == in.Node }, in); err != nil {
		n.log.Warn("the status shows this only until the node is restarted", "err", err)
	}
}

// expireIncidents removes the incidents that are over.
func (n *Node) expireIncidents() {
	err := n.incidents.change(func(in fs.Incident) bool {
		age := time.Since(in.Time.Std())
		if in.Kind == fs.IncidentDropped {
			return age > droppedEnds && n.member(in.Node).State == fs.NodeAlive
		}
		return age > cloneShown
	})
	if err != nil {
		n.log.Warn("cannot update the list of incidents", "err", err)
	}
}

// runsAt implements raftmeta.Config.RunsAt.
func (n *Node) runsAt(ctx context.Context, addr string, node fs.NodeInfo, id string) bool {
	about := cluster.Hello{Node: node.ID, Cluster: id, Addr: node.Addr, Directory: node.Directory}
	there, err := cluster.SayHello(ctx, n.transport.Dialer, addr, about)
	return err == nil && about.IsCloneOf(there)
}

// reportDropped tells the other members if err is a raftmeta.DroppedError. It returns err.
func (n *Node) reportDropped(ctx context.Context, err error) error {
	e, ok := errors.AsType[*raftmeta.DroppedError](err)
	if !ok {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	about := cluster.Hello{Node: n.dir.id, Cluster: e.Cluster, Version: n.deps.Version, Addr: n.transport.Addr(), Dropped: true}
	var calls sync.WaitGroup
	for _, addr := range e.Peers {
		calls.Go(func() {
			if _, err := cluster.SayHello(ctx, n.transport.Dialer, addr, about); err != nil {
				n.log.Warn("cannot tell a member of the dropped changes", "err", err)
			}
		})
	}
	calls.Wait()
	return err
}

// identityAdmin is an fs.Admin that adds what this node knows about the identities of nodes.
type identityAdmin struct{ nodeAdmin }

// Status implements fs.Admin.
func (a identityAdmin) Status(ctx context.Context) (*fs.Status, error) {
	s, err := a.nodeAdmin.Status(ctx)
	if err != nil {
		return nil, err
	}
	s.Incidents = slices.DeleteFunc(a.n.incidents.all(), func(in fs.Incident) bool {
		return !slices.ContainsFunc(s.Nodes, func(m fs.NodeStatus) bool { return m.ID == in.Node && m.Member })
	})
	if a.n.meta.Restored() {
		s.Incidents = append(s.Incidents, fs.Incident{Kind: fs.IncidentRestored, Node: s.Node, Addr: a.n.Addr(), Time: s.Time})
	}
	for i := range s.Nodes {
		// Without a leader nobody records new addresses, and "dfs doctor" and "dfs recover" need
		// them.
		if m := a.n.member(s.Nodes[i].ID); !s.Quorum && m.State.Works() {
			s.Nodes[i].Addr = cmp.Or(m.Addr, s.Nodes[i].Addr)
		}
	}
	return s, nil
}

// Raft implements fs.Admin.
func (a identityAdmin) Raft(ctx context.Context) (*fs.RaftStatus, error) {
	s, err := a.nodeAdmin.Raft(ctx)
	if err != nil {
		return nil, err
	}
	s.Restored = a.n.meta.Restored()
	if s.LastTime, err = a.n.meta.LastTime(); err != nil {
		return nil, fmt.Errorf("raft status: %w", err)
	}
	return s, nil
}
