package console

import (
	"context"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// overview is what the first page shows.
type overview struct {
	Node      fs.NodeID  // that replies
	Status    *fs.Status // of the node that knows most about the cluster
	Findings  []diagnosis.Finding
	Accepted  []diagnosis.Finding
	Nodes     []nodeView
	Consumers []manage.Consumer
	// Maintained has the nodes whose maintenance is announced.
	Maintained []fs.NodeID
}

// nodeView is what only a node itself knows.
type nodeView struct {
	ID       fs.NodeID
	Error    string // why it did not reply; then the rest is zero
	Activity fs.Activity
	Upkeep   fs.Upkeep
	Disks    []fs.DiskStatus
}

// overviews has one examination of the cluster for both kinds of users.
type overviews struct{ forOperators, forOthers overview }

func (c *Console) examine(ctx context.Context) (overviews, error) {
	x, err := c.cfg.Examine(ctx)
	if err != nil {
		return overviews{}, err
	}
	both := overviews{c.overviewOf(x), c.overviewOf(x.WithoutPaths())}
	both.forOperators.Consumers = manage.Consumers(x.Status)
	return both, nil
}

func (c *Console) overviewOf(x *diagnosis.Examination) overview {
	o := overview{Node: c.cfg.Node, Status: x.Status, Findings: x.Findings(), Accepted: x.Accepted()}
	for _, n := range x.Status.Nodes {
		if x.Status.Standing.Accepts(fs.NameMaintenance, string(n.ID), x.Status.Time) {
			o.Maintained = append(o.Maintained, n.ID)
		}
	}
	for i := range x.Nodes {
		n, v := &x.Nodes[i], nodeView{ID: x.Nodes[i].ID}
		if n.Err != nil {
			v.Error = n.Err.Error()
		} else {
			v.Activity, v.Upkeep, v.Disks = n.Status.Activity, n.Status.Upkeep, n.Status.Disks
		}
		o.Nodes = append(o.Nodes, v)
	}
	return o
}

// overviewFor returns the overview for the sender of a request. Only operators learn of private
// paths, of quotas and policies, and of who causes load.
func (c *Console) overviewFor(ctx context.Context) (overview, error) {
	both, err := c.overview.get(ctx)
	if IsOperator(ctx) {
		return both.forOperators, err
	}
	return both.forOthers, err
}
