package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"dfs/cmd/dfs/backup"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// ErrEmptySource says that a round was dropped because it would have removed all files.
var ErrEmptySource = errors.New("the source is empty or missing, so the mirror keeps its files")

var errNoBase = errors.New("the source has lost the mirror's moment")

// round is one attempt of a round, by the cluster's present writer.
type round struct {
	*Process
	own    Snapshots
	state  fs.Mirror
	work   *workDir
	mark   fs.Time    // the BackupMark of the next moment
	trees  []fs.Quota // the source's directories with a policy, at the next moment
	result Result
}

// hasLongRecord reports whether the cluster can store all fields of fs.Mirror.
func (r *round) hasLongRecord() bool { return r.own.Of.Level >= state.LevelMirrorChecks }

func (r *round) save(ctx context.Context) error {
	m := &r.state
	m.Version, m.Checked = m.Version+1, cmp.Or(m.Checked, m.Moment)
	if !r.hasLongRecord() {
		m.Checked, m.BackupMark = 0, 0
	}
	if r.own.Of.Level < state.LevelClasses {
		m.Policies = nil
	}
	return r.own.Of.SetMirror(ctx, *m)
}

// follow copies and applies the changes up to the next moment.
func (r *round) follow(ctx context.Context, from Source) error {
	all, err := from.moments(ctx)
	if err != nil {
		return err
	}
	m, hasBase := &r.state, slices.Contains(all, r.state.Moment)
	r.result.Resumed = m.Next != 0 && slices.Contains(all, m.Next)
	if !r.result.Resumed {
		if err := r.begin(ctx, from, hasBase); err != nil || m.Next == 0 {
			return err
		}
	}
	err = r.copy(ctx, from, func(to *os.File) error { return r.writeDelta(ctx, from, hasBase, to) })
	switch {
	case errors.Is(err, errWentBack):
		return r.stop(ctx, from)
	case errors.Is(err, ErrEmptySource), errors.Is(err, ErrDamaged), isDamage(err) && slices.Max(append(all, 0)) > m.Next:
		return errors.Join(err, r.drop(ctx, from))
	case isDamage(err) || errors.Is(err, fs.ErrNoSpace):
		return fmt.Errorf("%w; check the mirror's free space, and that the source is readable; only if neither helps, "+
			"give up the moment %s: remove its snapshot, or move its backup's metadata away", err, backup.NameAt(m.Next.Std()))
	case err != nil:
		return err
	}
	if err := r.apply(ctx); err != nil {
		return err
	}
	return r.prune(ctx, from, r.Keep)
}

// noteBackupTime lets the lag count from the time of a backup whose name is in the future.
func (r *round) noteBackupTime(ctx context.Context, from Source) error {
	source, ok := from.(Backups)
	if !ok || !r.hasLongRecord() {
		return nil
	}
	for _, b := range source.Backups {
		if made := fs.TimeOf(b.Date()); fs.TimeOf(b.Time()) == r.state.Moment && made < r.state.Checked {
			r.state.Checked = made
			return r.save(ctx)
		}
	}
	return nil
}

// isDamage reports whether a cluster or a backup has lost something.
func isDamage(err error) bool {
	return errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, os.ErrNotExist)
}

// begin chooses the next moment, if the source has one. It stores the choice before it makes the
// snapshot, so that a crash cannot leave a snapshot that no round knows.
func (r *round) begin(ctx context.Context, from Source, hasBase bool) error {
	m := &r.state
	if err := r.drop(ctx, from); err != nil {
		return err
	}
	next, err := from.next(ctx, m.Moment)
	switch {
	case err != nil:
		return err
	case next == 0 && r.replacesAll():
		return errors.New("copy all files again: that needs a backup that is newer than the mirror; make one")
	case !hasBase && !r.replacesAll() && (next == 0 || m.BackupMark == 0):
		return r.stop(ctx, from)
	case next == 0:
		return nil
	}
	if s, direct := from.(Snapshots); direct && hasBase {
		switch idle, err := r.isIdle(ctx, s); {
		case err != nil:
			return err
		case idle:
			return r.endIdle(ctx, s, next)
		}
	}
	m.Next = next
	if err := r.save(ctx); err != nil {
		return err
	}
	return from.hold(ctx, next)
}

// drop gives up an unfinished round, if there is one. The round must not have changed any file.
func (r *round) drop(ctx context.Context, from Source) error {
	if err := r.work.remove(ctx); err != nil || r.state.Next == 0 {
		return err
	}
	if err := from.release(ctx, r.state.Next); err != nil {
		return err
	}
	r.state.Next = 0
	return r.save(ctx)
}

// writeDelta asks the source for its changes. If it cannot tell them, all files are replaced.
func (r *round) writeDelta(ctx context.Context, from Source, hasBase bool, to *os.File) error {
	m := &r.state
	ask := func(q request) (err error) {
		q.to, q.path, q.policies = m.Next, m.Path, &r.trees
		q.access = func(a access) error { return r.copyAccess(ctx, r.own.Of, a) }
		r.mark, err = from.writeDelta(ctx, q, to)
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w: %w", ErrEmptySource, err)
		}
		return err
	}
	var reason error
	if !r.replacesAll() {
		reason = errNoBase
		if hasBase {
			reason = ask(request{from: m.Moment, again: damagedInos(m)})
		}
		if !errors.Is(reason, errNoBase) && !errors.Is(reason, fs.ErrStale) {
			return reason
		}
		// The source may have met damage in its base after it had written some changes.
		if _, err := to.Seek(0, io.SeekStart); err != nil {
			return err
		}
		if err := to.Truncate(0); err != nil {
			return err
		}
	}
	if err := r.writeOwnDelta(ctx, r.own.name(m.Moment), m.Moment, "", to); err != nil {
		return err
	}
	err := ask(request{replaces: errors.Is(reason, errNoBase), mark: m.BackupMark})
	if err == nil && reason != nil {
		r.Logger.Warn("Copying all files again", "reason", reason, "moment", backup.NameAt(m.Moment.Std()))
	}
	return err
}

// replacesAll reports whether the next round must not build on the mirror's files.
func (r *round) replacesAll() bool {
	return r.state.Moment == 0 || r.state.Role == fs.MirrorResyncing || slices.Contains(damagedInos(&r.state), 0)
}

// writeOwnDelta writes the changes from the mirror's present files to one of its snapshots. present names a
// snapshot of these files, which it makes if need be.
func (r *round) writeOwnDelta(ctx context.Context, present string, at fs.Time, goal string, to io.Writer) error {
	c := r.own.Of
	_, err := c.FindSnapshot(ctx, present)
	if errors.Is(err, fs.ErrNotExist) {
		if err = r.work.remove(ctx); err == nil {
			err = c.CreateSnapshot(ctx, present, at)
		}
	}
	if err != nil {
		return err
	}
	return c.Data.WriteDelta(ctx, fs.DeltaRequest{From: present, To: goal, Path: "/"}, to)
}

// finish does what needs no source; see Process.Finish.
func (r *round) finish(ctx context.Context) error {
	m := &r.state
	if m.Role == fs.MirrorRewinding && !m.Applying {
		err := r.copy(ctx, r.own, func(to *os.File) error {
			return r.writeOwnDelta(ctx, beforeName(m), m.Since, r.own.name(m.Next), to)
		})
		if err != nil {
			return fmt.Errorf(`go back to the common moment (to give that up, run "dfs mirror promote"): %w`, err)
		}
	}
	if !m.Applying {
		return nil
	}
	return r.apply(ctx)
}

// beforeName returns the name of the snapshot in which Demote saves the files of a former primary.
func beforeName(m *fs.Mirror) string { return "before-mirror-" + backup.NameAt(m.Since.Std()) }

// apply changes the files, and ends the round.
func (r *round) apply(ctx context.Context) error {
	if r.work.exists() { // otherwise an earlier attempt has run the whole script
		if err := runScript(ctx, r.work); err != nil {
			return fmt.Errorf("apply a round (the same command continues it; until then the snapshot %s has whole files): %w",
				r.own.name(r.state.Moment), err)
		}
		r.result.Operations = r.work.Ops
	}
	if err := r.work.remove(ctx); err != nil {
		return err
	}
	m := &r.state
	if err := r.own.hold(ctx, m.Next); err != nil {
		if m.Role != fs.MirrorPromoting || !errors.Is(err, fs.ErrTooLarge) && !errors.Is(err, fs.ErrExist) {
			return err
		}
		r.Logger.Warn("The files are whole, but their moment has no snapshot", "err", err)
	}
	if m.Next != m.Moment { // a rewind mends nothing
		m.SetDamagedFiles(slices.DeleteFunc(m.DamagedFiles(), func(f fs.UncopiedFile) bool { return f.Blob == fs.BlobID{} }))
	}
	m.Moment, m.Checked, m.Next, m.Applying = m.Next, m.Next, 0, false
	if m.Role != fs.MirrorPromoting {
		m.Role = fs.MirrorFollowing
	}
	return r.save(ctx)
}

// prune removes the snapshots of old moments in both clusters, and keeps so many. The mirror also keeps
// its last moment before the damage of each file.
func (r *round) prune(ctx context.Context, from Source, keep int) error {
	return errors.Join(r.pruneIn(ctx, r.own, keep, r.beforeDamage()), r.pruneIn(ctx, from, keep, nil))
}

// pruneIn never removes a moment that is newer than the mirror's: a process that has taken over may need it.
func (r *round) pruneIn(ctx context.Context, s Source, keep int, needed []fs.Time) error {
	all, err := s.moments(ctx)
	for i, t := range all {
		if err == nil && (t == 0 || i <= slices.Index(all, r.state.Moment)-keep && !slices.Contains(needed, t)) {
			err = s.release(ctx, t)
		}
	}
	return err
}
