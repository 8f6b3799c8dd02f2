package calls

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// Bounds of the strings of an entry, bytes. With them, the whole history fits into one reply.
const nameMax, subjectMax, textMax = 24, 128, 312

// aheadMax is how far the time of an entry may be ahead of the leader's clock. An entry ends all that has
// expired by its time, so one wrong clock would end every maintenance.
const aheadMax = time.Minute

// NoteHistory adds entries to the history; see command.NoteHistory. It shortens long texts. Only operators
// accept findings, and it adds their name.
func (a *Admin) NoteHistory(ctx context.Context, entries []fs.HistoryEntry) error {
	if len(entries) > fs.HistoryBatchMax {
		return fmt.Errorf("note %d entries of the history: %w", len(entries), fs.ErrTooLarge)
	}
	entries = slices.Clone(entries)
	for i := range entries {
		e := &entries[i]
		if time.Until(e.Time.Std()) > aheadMax {
			e.Time = fs.TimeOf(time.Now())
		}
		if e.Kind == fs.HistoryAccepted || e.Kind == fs.HistoryUnaccepted {
			if role := fs.CallerOf(ctx).Owner.Role; role != "" && role != "admin" {
				return fmt.Errorf("accept a finding or announce maintenance: %w", fs.ErrPermission)
			}
			by := fs.OperatorOf(ctx)
			e.Text = strings.TrimSpace(e.Text + " (" + cmp.Or(by.User, by.Certificate, "an operator") + ")")
		}
		cut := func(s string, limit int) string { return s[:min(len(s), limit)] }
		e.Kind = fs.HistoryKind(cut(string(e.Kind), nameMax))
		e.Seen.Severity, e.Seen.Variant = cut(e.Seen.Severity, nameMax), cut(e.Seen.Variant, nameMax)
		e.Name, e.Subject, e.Text = cut(e.Name, nameMax), cut(e.Subject, subjectMax), cut(e.Text, textMax)
	}
	_, err := a.node.Change(ctx, &command.NoteHistory{Entries: entries})
	return err
}
