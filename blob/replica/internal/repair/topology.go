package repair

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"dfs/blob/catalog"
	"dfs/fs"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// Topology is the leader's view of the members for placing replicas.
type Topology map[fs.NodeID]*member

type member struct {
	fs.NodeInfo
	downSince  time.Time // since when the node does not work, with its recent outages; zero: it works
	maintained bool      // an operator has announced that
	// keeps says that the node's replicas count: it is not draining, and it works, is maintained, or has
	// been down for less than ReplaceAfter.
	keeps bool
	takes bool // the node accepts new replicas
	// fullClasses have been full, and have been tight ever since.
	fullClasses []string

	// excess is how many bytes the node stores above its share, or below it if negative. It is 0
	// unless the nodes are being balanced.
	excess int64
	group  string // the zone among whose nodes that share was computed; "": among all nodes
	space  space

	sending, running int       // batches in flight with this node as the source, and as the worker
	sent             int       // batches so far
	failures         int       // batches in a row
	failedAt         time.Time // as a worker
	failing          bool      // it has failed recently, as a worker or otherwise
}

func (n *member) can() diskspace.Abilities { return diskspace.Of(&n.NodeInfo) }

func (n *member) isLeaving() bool { return !n.can().Serves }

func (n *member) update(info fs.NodeInfo, replaceAfter time.Duration, standing fs.Standing) {
	now, works := time.Now(), info.State.Works()
	if works {
		n.downSince = time.Time{}
	} else if since := now.Add(-standing.Downtime(info.ID, fs.TimeOf(now))); n.downSince.IsZero() || since.Before(n.downSince) {
		n.downSince = since
	}
	n.NodeInfo, n.maintained = info, standing.Accepts(fs.NameMaintenance, string(info.ID), fs.TimeOf(now))
	n.keeps = n.can().Keeps && (works || n.maintained || now.Sub(n.downSince) < replaceAfter)
	n.takes = n.can().TakesRepairs
}

// errNodesBehind means that a new leader has only just caught up, and does not know the health of all
// members yet. It would take their replicas for lost.
var errNodesBehind = errors.New("the list of nodes is older than the metadata")

// readTopology updates the members in place, because jobs refer to them.
func (r *Repairer) readTopology() error {
	var members []fs.NodeInfo
	var standing fs.Standing
	err := r.Meta.View(func(v state.View, _ catalog.Position) error {
		err := r.survey.readRezoned(v)
		if err == nil {
			r.survey.classes, err = v.Classes()
		}
		if err == nil {
			r.survey.root, err = v.FilePolicy(fs.RootIno)
		}
		if err == nil {
			members, err = v.Nodes()
		}
		if err == nil {
			standing, err = v.Standing()
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("read the members: %w", err)
	}
	known, all := r.Pool.Members(), make(Topology, len(members))
	for _, info := range members {
		if i := slices.IndexFunc(known, func(o fs.NodeInfo) bool { return o.ID == info.ID }); i >= 0 {
			info = known[i]
		} else if len(r.nodes) == 0 {
			return errNodesBehind
		}
		n := cmp.Or(r.nodes[info.ID], &member{keeps: true})
		kept, took := n.keeps, n.takes
		if n.update(info, r.ReplaceAfter, standing); kept && !n.keeps {
			r.Log.Info("the replicas of a node are copied to others", "node", n.ID, "state", n.State, "draining", n.Draining)
		}
		if n.takes && !took {
			r.survey.again, r.survey.pause = true, 0
		}
		all[n.ID] = n
	}
	if r.nodes = all; all.updateFullClasses() {
		r.survey.again = true
	}
	return nil
}

// working returns those of the nodes that are members and not down.
func (t Topology) working(ids []fs.NodeID) []*member {
	list := make([]*member, 0, len(ids))
	for _, id := range ids {
		if n := t[id]; n != nil && n.State.Works() {
			list = append(list, n)
		}
	}
	return list
}

// serving counts the nodes that keep replicas, and work.
func (t Topology) serving() (count int) {
	for _, n := range t {
		if n.can().Serves {
			count++
		}
	}
	return count
}

// down returns the nodes that do not work, sorted.
func (t Topology) down() (ids []fs.NodeID) {
	for id, n := range t {
		if !n.State.Works() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// key summarizes the inputs of placement. When it changes, replicas may have to move.
func (t Topology) key() string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(t)) {
		n := t[id]
		fmt.Fprintln(&b, id, n.Zone, n.keeps, n.Load.ReadOnly, n.Load.DiskTotalBytes > 0) // a new node reports its space late
	}
	return b.String()
}

// hasSuspectTarget reports whether a suspect node could take a replica. That node will soon be alive
// again, or dead, so the blob is not stuck yet.
func (t Topology) hasSuspectTarget(r *state.BlobRecord, avoid []fs.NodeID) bool {
	for id, n := range t {
		if n.State == fs.NodeSuspect && n.can().TakesWrites && !slices.Contains(r.Replicas, id) && !slices.Contains(avoid, id) {
			return true
		}
	}
	return false
}

// zones returns the number of different zones.
func (t Topology) zones() int {
	zones := map[string]bool{}
	for _, n := range t {
		zones[n.Zone] = true
	}
	return len(zones)
}
