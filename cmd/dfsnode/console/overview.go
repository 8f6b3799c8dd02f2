package console

import (
	"context"
	"slices"
	"strings"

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

func (c *Console) examine(ctx context.Context) (overview, error) {
	x, err := c.cfg.Examine(ctx)
	if err != nil {
		return overview{}, err
	}
	o := overview{Node: c.cfg.Node, Status: x.Status, Findings: x.Findings(), Accepted: x.Accepted(),
		Consumers: manage.Consumers(x.Status)}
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
	return o, nil
}

// overviewFor returns the overview for the sender of a request. Only operators may list quotas and
// accounts, so only they learn of full quotas, and of who causes load.
func (c *Console) overviewFor(ctx context.Context) (overview, error) {
	o, err := c.overview.get(ctx)
	if _, ok := operatorOf(ctx); !ok {
		o.Consumers = nil
		isQuota := func(f diagnosis.Finding) bool { return strings.HasPrefix(f.Name, "quota-") }
		o.Findings = slices.DeleteFunc(slices.Clone(o.Findings), isQuota)
		o.Accepted = slices.DeleteFunc(slices.Clone(o.Accepted), isQuota)
	}
	return o, err
}
