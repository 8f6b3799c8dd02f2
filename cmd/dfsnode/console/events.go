package console

import (
	"context"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// eventsShown keeps the page small. "dfs events" shows all.
const eventsShown = 500

// events returns the newest events, the oldest first.
func (c *Console) events(ctx context.Context) ([]fs.HistoryEntry, error) {
	s, err := c.cfg.Leader(ctx)
	if err != nil {
		return nil, err
	}
	if !s.CatchingUp() && !diagnosis.HasHistory(s) {
		return nil, manage.Refuse(fs.ErrNotSupported, "the cluster keeps events from feature level 16 on; upgrade all nodes")
	}
	list, err := manage.History(ctx, c.cfg.Cluster, s, 0)
	return list[max(0, len(list)-eventsShown):], err
}
