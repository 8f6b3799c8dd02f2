// Package incidents records what processes that could not run as members have told this node: a clone of its data
// directory, or a node with changes that the cluster has dropped. These processes have ended, so the other nodes
// report them in their status.
package incidents

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/fs"
	"dfs/fs/durable"
)

const (
	incidentsMax = 64

	// cloneShown is how long the status shows a clone after its last start.
	cloneShown = time.Hour
	// A node that reports dropped changes ends within droppedEnds. If it is alive later, the
	// operator has dealt with it.
	droppedEnds = 30 * time.Second
)

// List holds the incidents. It survives a restart.
type List struct {
	log  *slog.Logger
	path string

	mu   sync.Mutex // held while the file is written
	list []fs.Incident
}

// Open reads the list from a data directory.
func Open(dir *datadir.Dir, log *slog.Logger) (*List, error) {
	l := &List{log: log, path: dir.Sub(datadir.Incidents)}
	text, err := os.ReadFile(l.path)
	if errors.Is(err, os.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return nil, datadir.Unusable(dir.Path, err)
	}
	if err := json.Unmarshal(text, &l.list); err != nil {
		log.Warn("the list of incidents is damaged and is ignored", "file", l.path, "err", err)
		l.list = nil
	}
	return l, nil
}

func (l *List) All() []fs.Incident {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list)
}

// HasDropped reports whether one of the members has changes that the cluster has dropped.
func (l *List) HasDropped(members []fs.NodeInfo) bool {
	return slices.ContainsFunc(l.All(), func(in fs.Incident) bool {
		// No members: the caller could not read them yet.
		isMember := len(members) == 0 || slices.ContainsFunc(members, func(m fs.NodeInfo) bool { return m.ID == in.Node })
		return in.Kind == fs.IncidentDropped && isMember
	})
}

// change removes the incidents for which remove returns true, and adds others.
func (l *List) change(remove func(fs.Incident) bool, add ...fs.Incident) error {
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

// Greeted records an incident if another process of this cluster has told of one.
func (l *List) Greeted(other, own cluster.Hello) {
	in := fs.Incident{Node: other.Node, Addr: other.Addr, Time: fs.TimeOf(time.Now())}
	switch {
	case other.Dropped:
		in.Kind = fs.IncidentDropped
		l.log.Error("a node has committed changes that this cluster has dropped, and has stopped: see \"dfs doctor\"",
			"member", in.Node, "addr", in.Addr)
	case other.IsCloneOf(own):
		in.Kind = fs.IncidentClone
		l.log.Warn("a second process was started with a copy of this node's data directory, and is refused", "addr", in.Addr)
	default:
		return
	}
	l.record(in)
}

// record replaces the incident of the same kind and node, if there is one.
func (l *List) record(in fs.Incident) {
	if err := l.change(func(old fs.Incident) bool { return old.Kind == in.Kind && old.Node == in.Node }, in); err != nil {
		l.log.Warn("the status shows this only until the node is restarted", "err", err)
	}
}

// Expire removes the incidents that are over. member returns what gossip knows about a node.
func (l *List) Expire(member func(fs.NodeID) cluster.Member) {
	err := l.change(func(in fs.Incident) bool {
		age := time.Since(in.Time.Std()).Abs() // the clock may have been ahead
		if in.Kind == fs.IncidentDropped {
			return age > droppedEnds && member(in.Node).State == fs.NodeAlive
		}
		return age > cloneShown
	})
	if err != nil {
		l.log.Warn("cannot update the list of incidents", "err", err)
	}
}
