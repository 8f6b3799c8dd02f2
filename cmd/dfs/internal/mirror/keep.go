package mirror

import (
	"context"
	"slices"

	"dfs/fs"
)

// The default and the limit of Process.Keep.
const (
	DefaultKeep = 4
	KeepMax     = fs.SnapshotsMax / 4
)

// chooseKeep replaces a Keep of 0 with the length of the mirror's history, or DefaultKeep if that is more.
// It must run before the process adds a moment.
func (r *round) chooseKeep(ctx context.Context) error {
	if r.Keep != 0 {
		return nil
	}
	all, _, err := r.own.Of.Snapshots(fs.WithoutSnapshotSizes(ctx))
	if err != nil {
		return err
	}
	count, needed := 0, r.beforeDamage()
	for _, s := range all { // oldest first
		// Snapshots that have outlived the history would make it longer with each run.
		outlived := count == 0 && (s.Held || slices.Contains(needed, s.Time))
		if s.Name == r.own.name(s.Time) && s.Time <= r.state.Moment && !outlived {
			count++
		}
	}
	r.Keep, r.inherited = min(max(count, DefaultKeep), KeepMax), count > DefaultKeep
	if r.inherited {
		r.Logger.Info("Keeping as many moments as the mirror has; --keep changes that", "moments", r.Keep)
	}
	return nil
}

// beforeDamage returns the last moment before the damage of each file.
func (r *round) beforeDamage() (moments []fs.Time) {
	for _, f := range r.state.DamagedFiles() {
		moments = append(moments, f.Before)
	}
	return moments
}

// resume is finish for a mirror that goes on following. It prunes at once, because the next process would
// take a surplus moment for a longer history.
func (r *round) resume(ctx context.Context) error {
	before := r.state.Moment
	if err := r.chooseKeep(ctx); err != nil {
		return err
	}
	if err := r.finish(ctx); err != nil || r.state.Moment == before {
		return err
	}
	return r.pruneIn(ctx, r.own, r.Keep, r.beforeDamage())
}
