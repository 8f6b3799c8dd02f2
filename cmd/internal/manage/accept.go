package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

const periodMax = 366 * 24 * time.Hour

// EndOf parses a duration, and adds it to the time of the cluster. It returns 0 for an empty value.
func EndOf(period string, s *fs.Status) (fs.Time, error) {
	if period == "" {
		return 0, nil
	}
	d, err := config.ParseDuration(period)
	if err != nil || d <= 0 || d > periodMax {
		return 0, Refuse(fs.ErrInvalid, "%q is no time of up to a year, such as 2h or 7d", period)
	}
	return s.Time + fs.Time(d), nil
}

func describeEnd(until fs.Time) string {
	if until == 0 {
		return ""
	}
	return " until " + until.Std().Local().Format(time.DateTime+" MST")
}

// ErrNeedsEnd means that a finding is too serious to be accepted for good.
var ErrNeedsEnd = Refuse(fs.ErrInvalid, "can only be accepted for some time")

// Acceptances returns the entries that accept the findings with a name and, if given, a subject.
func Acceptances(list []diagnosis.Finding, named []string, until fs.Time, undo bool) (entries []fs.HistoryEntry, err error) {
	for _, f := range list {
		if f.Name != named[0] || len(named) > 1 && f.Subject != named[1] {
			continue
		}
		what := strings.TrimSpace(f.Name + " " + f.Subject)
		e := fs.HistoryEntry{Kind: fs.HistoryAccepted, Name: f.Name, Subject: f.Subject, Until: until, Seen: f.Gravity(),
			Text: what + " is accepted" + describeEnd(until)}
		switch {
		case undo:
			e.Seen = fs.Gravity{}
			e.Kind, e.Until, e.Text = fs.HistoryUnaccepted, 0, what+" is reported again"
		case f.Severity != diagnosis.Warning && until == 0:
			return nil, fmt.Errorf("%s is %s, and %w", f.Name, f.Severity, ErrNeedsEnd)
		}
		if !slices.Contains(entries, e) {
			entries = append(entries, e)
		}
	}
	if entries == nil {
		return nil, Refuse(fs.ErrNotExist, `the cluster has no finding %q; "dfs accept" lists those that it has`,
			strings.Join(named, " "))
	}
	return entries, nil
}

// Maintenance returns the entry that announces the maintenance of a node. With until 0, it ends that.
func Maintenance(s *fs.Status, node string, until fs.Time) (fs.HistoryEntry, error) {
	e := fs.HistoryEntry{Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: node, Until: until,
		Text: "node " + node + " is under maintenance" + describeEnd(until)}
	if until == 0 {
		e.Kind, e.Text = fs.HistoryUnaccepted, "the maintenance of node "+node+" is over"
	}
	_, err := AddrOf(s, fs.NodeID(node))
	return e, err
}

// ErrNoHistory is the error of a cluster that keeps no events yet.
var ErrNoHistory = errors.New(`this needs feature level 16; upgrade all nodes, and see "dfs status"`)

// Note adds entries to the history, with the cluster's time.
func Note(ctx context.Context, c *metarpc.Client, s *fs.Status, entries []fs.HistoryEntry) error {
	if s.Quorum && !s.CatchingUp() && !diagnosis.HasHistory(s) {
		return ErrNoHistory
	}
	for batch := range slices.Chunk(entries, fs.HistoryBatchMax) {
		for i := range batch {
			batch[i].Time = s.Time
			if s.Level < state.LevelAlerts {
				batch[i].Seen = fs.Gravity{}
			}
		}
		if err := c.NoteHistory(ctx, batch); errors.Is(err, fs.ErrTooLarge) {
			return errors.New(`the cluster can keep no more acceptances; take some back with "dfs accept --undo"`)
		} else if err != nil {
			return fmt.Errorf("tell the cluster: %w", err)
		}
	}
	return nil
}
