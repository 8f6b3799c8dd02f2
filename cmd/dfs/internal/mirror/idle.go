package mirror

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// isIdle reports whether a round would change nothing. It makes no snapshot.
func (r *round) isIdle(ctx context.Context, from Snapshots) (bool, error) {
	m := &r.state
	if r.replacesAll() || !r.hasLongRecord() || !from.sendsAgain() {
		return false, nil
	}
	// After an exchange of roles, only a new moment tells the next promotion from the last; see checkTakeOver.
	if other, err := from.Of.Mirror(ctx); err != nil || other.Moment == m.Moment {
		return false, err
	}
	if changed, err := from.changedSince(ctx, m.Moment); err != nil || changed || m.Damaged == nil {
		return !changed, err
	}
	c, err := receiveChanges(ctx, r.Temp, func(to *os.File) error {
		_, err := from.writeDelta(ctx, request{from: m.Moment, to: m.Moment, path: m.Path, again: damagedInos(m)}, to)
		return err
	})
	if err != nil {
		return false, err
	}
	defer c.close()
	err = c.checkKnownDamage(ctx, from, m.DamagedFiles())
	return len(c.damaged) == len(m.DamagedFiles()), err
}

// changedSince looks at all files, also if one directory is mirrored: an old snapshot would keep the deleted
// data of the others.
func (s Snapshots) changedSince(ctx context.Context, t fs.Time) (bool, error) {
	errChanged := errors.New("the first change is enough")
	frames, to := io.Pipe()
	var sender errgroup.Group
	sender.Go(func() error {
		return to.CloseWithError(s.Of.Data.WriteDelta(ctx, fs.DeltaRequest{From: s.name(t), To: fs.DeltaPresent, Path: "/"}, to))
	})
	err := command.ReadDeltas(frames, func(d *command.Delta) error {
		if len(d.Ops) > 0 {
			return errChanged
		}
		return nil
	})
	if err = errors.Join(err, frames.Close(), sender.Wait()); errors.Is(err, errChanged) {
		return true, nil
	}
	return false, err
}

// endIdle records that the source was unchanged at some time. After Keep idle intervals it removes
// all mirror snapshots but the newest, because the older ones hold the data of deleted files.
func (r *round) endIdle(ctx context.Context, from Snapshots, at fs.Time) error {
	m, keep := &r.state, r.Keep
	trees, err := from.policies(ctx, m.Moment)
	if err != nil {
		return err
	}
	r.notePolicies(trees)
	m.Checked = at
	if err := r.save(ctx); err != nil {
		return err
	}
	if !r.inherited && time.Duration(at-m.Moment)/m.Every >= time.Duration(keep) {
		keep = 1
	}
	return r.prune(ctx, from, keep)
}
