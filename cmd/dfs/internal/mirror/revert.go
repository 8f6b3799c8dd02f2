package mirror

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// finishOrRevert leaves the files of one whole moment, for a promotion.
func (r *round) finishOrRevert(ctx context.Context) error {
	m := &r.state
	goal := r.own.name(m.Moment)
	if m.Next == m.Moment { // the round is a rewind
		goal = beforeName(m)
	}
	if m.Role != fs.MirrorReverting {
		failure := r.finish(ctx)
		if !r.isFinal(ctx, failure) || m.Moment == 0 {
			return failure
		}
		if _, err := r.own.Of.FindSnapshot(ctx, goal); err != nil {
			return errors.Join(failure, err)
		}
		r.Logger.Warn("The last round cannot be finished; taking it back", "to", goal, "err", failure)
		m.Role = fs.MirrorReverting
		if err := r.save(ctx); err != nil {
			return err
		}
	}
	return r.revert(ctx, goal)
}

// isFinal reports whether a script has failed for a reason that neither time nor the operator can remove.
func (r *round) isFinal(ctx context.Context, err error) bool {
	final := []error{fs.ErrExist, fs.ErrNotExist, fs.ErrNotDir, fs.ErrIsDir, fs.ErrNotEmpty, fs.ErrPermission, fs.ErrInvalid,
		fs.ErrNameTooLong, fs.ErrFileTooBig, fs.ErrTooManyLinks, fs.ErrNoXattr, fs.ErrXattrTooBig, fs.ErrLoop,
		fs.ErrNotSupported, fs.ErrTooManyExtents, fs.ErrTooLarge, fs.ErrCorrupt, io.ErrUnexpectedEOF}
	return r.state.Applying && (slices.ContainsFunc(final, func(e error) bool { return errors.Is(err, e) }) ||
		errors.Is(err, fs.ErrCrossDevice) && r.own.Of.checkQuotas(ctx) == nil)
}

// revert takes the files back to a snapshot. Each attempt begins anew, and removes the work directories of
// the round and of earlier attempts like any other files.
func (r *round) revert(ctx context.Context, goal string) error {
	m, c := &r.state, r.own.Of
	r.work.guard = vfs.Guard{}
	unfinished := "unfinished-" + r.own.name(m.Next) // older nodes compare only snapshots
	if err := c.RemoveSnapshot(ctx, unfinished); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := r.copy(ctx, r.own, func(to *os.File) error {
		if c.Level >= state.LevelMirrorChecks {
			return c.Data.WriteDelta(ctx, fs.DeltaRequest{From: fs.DeltaPresent, To: goal, Path: "/"}, to)
		}
		return errors.Join(r.writeOwnDelta(ctx, unfinished, m.Next, goal, to), c.RemoveSnapshot(ctx, unfinished))
	})
	if err == nil && r.work.exists() {
		err = runScript(ctx, r.work)
	}
	if err != nil {
		return err
	}
	m.SetDamagedFiles(slices.DeleteFunc(m.DamagedFiles(), func(f fs.UncopiedFile) bool { return f.Before == m.Moment }))
	m.Role, m.Applying = fs.MirrorPromoting, false
	return r.save(ctx)
}
