package console

import (
	"context"

	"dfs/cmd/internal/manage"
	"dfs/fs"
)

type acceptRequest struct {
	Name, Subject string
	For           string // a duration, as typed; "": for good
	Undo          bool
}

func (c *Console) accept(ctx context.Context, r *acceptRequest) (outcome, error) {
	o, err := c.overviewFor(ctx)
	if err != nil {
		return outcome{}, err
	}
	until, err := manage.EndOf(r.For, o.Status)
	if err != nil {
		return outcome{}, err
	}
	list := o.Findings
	if r.Undo {
		list = o.Accepted
	}
	entries, err := manage.Acceptances(list, []string{r.Name, r.Subject}, until, r.Undo)
	if err != nil {
		return outcome{}, err
	}
	return outcome{}, manage.Note(ctx, c.cfg.Cluster, o.Status, entries)
}

type maintenanceRequest struct {
	Node string
	For  string // a duration, as typed
	End  bool
}

func (c *Console) announceMaintenance(ctx context.Context, r *maintenanceRequest) (outcome, error) {
	s, err := c.cfg.Leader(ctx)
	if err != nil {
		return outcome{}, err
	}
	until, err := manage.EndOf(r.For, s)
	if err != nil {
		return outcome{}, err
	}
	if r.End != (until == 0) {
		return outcome{}, manage.Refuse(fs.ErrInvalid, "say for how long the node will be down, such as 2h")
	}
	entry, err := manage.Maintenance(s, r.Node, until)
	if err != nil {
		return outcome{}, err
	}
	return outcome{}, manage.Note(ctx, c.cfg.Cluster, s, []fs.HistoryEntry{entry})
}
