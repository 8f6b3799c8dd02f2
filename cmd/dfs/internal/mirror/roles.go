package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
)

// Promote makes a mirror an ordinary cluster, and returns the moment that its files have. That is 0 if they
// are the cluster's own. It may be repeated.
func (p *Process) Promote(ctx context.Context, c *Cluster) (moment fs.Time, err error) {
	for range 10 { // a follower may change the record at the same time
		if moment, err = p.promote(ctx, c); !errors.Is(err, fs.ErrConflict) {
			break
		}
	}
	if errors.Is(err, fs.ErrQuota) || errors.Is(err, fs.ErrCrossDevice) {
		err = p.withoutQuotas(ctx, c, func() (err error) {
			moment, err = p.promote(ctx, c)
			return err
		})
	}
	return moment, err
}

func (p *Process) promote(ctx context.Context, c *Cluster) (fs.Time, error) {
	m, err := c.Mirror(ctx)
	switch {
	case err != nil || m.Role == fs.MirrorPromoted:
		return 0, err
	case !m.Active():
		return 0, refuse("this cluster is no mirror; name the nodes of the mirror with --addr")
	case m.Moment == 0 && m.Next != 0 && !m.Applying:
		return 0, refuse("the mirror has no files before its first round ends; finish that, or restore a backup to a new cluster")
	}
	if m.Role != fs.MirrorReverting {
		m.Role = fs.MirrorPromoting
	}
	result, err := p.write(ctx, c, m, func(r *round) error {
		defer func() { m = r.state }()
		if err := r.finishOrRevert(ctx); err != nil {
			return err
		}
		// After a dropped rewind, the files are not those of the source.
		if err := r.work.remove(ctx); err != nil || p.NoPolicies || r.state.Next == r.state.Moment {
			return err
		}
		if err := r.adoptPolicies(ctx); err != nil {
			return fmt.Errorf("set the source's policies (repeat the command, or add --no-policies): %w", err)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	result.Moment = max(result.Moment, m.Checked)
	if m.Next == m.Moment { // it has dropped a rewind
		result.Moment = 0
	}
	m.Version, m.Role, m.Writer, m.Next = m.Version+1, fs.MirrorPromoted, "", 0
	return result.Moment, c.SetMirror(ctx, m)
}

// Demote makes c, a former primary, the mirror of the cluster that was promoted in its place. With
// undo, c is the promoted cluster instead, and the primary may be its backups. The files of c go back to
// the moment of the promotion. The result names a snapshot of the files from before. The call may be repeated.
func (p *Process) Demote(ctx context.Context, c *Cluster, primary Source, undo bool) (before string, err error) {
	m, err := c.Mirror(ctx)
	switch {
	case err != nil:
		return "", err
	case m.Active() && m.Source == primary.cluster():
		return beforeName(&m), p.Finish(ctx, c)
	case m.Active():
		return "", refuse("this cluster is a mirror of the cluster %s", m.Source)
	}
	common := m
	if undo {
		err = checkUndo(ctx, c, &m, primary)
	} else {
		common, err = wayBack(ctx, c, &m, primary)
	}
	if err = cmp.Or(err, Snapshots{c, primary.cluster()}.require(ctx, common.Moment)); err != nil {
		return "", err
	}
	if err := p.removeAdopted(ctx, c, m.SourcePolicies()); err != nil {
		return "", err
	}
	m = fs.Mirror{Version: m.Version, Role: fs.MirrorRewinding, Source: primary.cluster(), Path: common.Path, Since: now(),
		Every: common.Every, Moment: common.Moment, Next: common.Moment, BackupMark: common.BackupMark, Damaged: common.Damaged}
	m.SetSourcePolicies(unadopted(&common))
	_, err = p.write(ctx, c, m, func(r *round) error { return r.finish(ctx) })
	return beforeName(&m), err
}

// checkUndo checks that c, whose record is m, has taken over from the primary. It does not
// check that the primary still has their common snapshot or backup; the next round does.
func checkUndo(ctx context.Context, c *Cluster, m *fs.Mirror, primary Source) (err error) {
	var other fs.Mirror
	if s, direct := primary.(Snapshots); direct {
		other, err = s.Of.Mirror(ctx)
	}
	return cmp.Or(err, checkTakeOver(c.ID, m, primary.cluster(), &other))
}

// wayBack returns the record of the primary, if that has taken over from c, whose record is m.
func wayBack(ctx context.Context, c *Cluster, m *fs.Mirror, primary Source) (fs.Mirror, error) {
	s, direct := primary.(Snapshots)
	if !direct {
		return fs.Mirror{}, refuse("name the new primary as dfs://NODE,NODE,…, or add --undo-promotion")
	}
	other, err := s.Of.Mirror(ctx)
	err = cmp.Or(err, checkTakeOver(s.Of.ID, &other, c.ID, m), s.require(ctx, other.Moment))
	if err == nil && other.Path != "/" {
		err = refuse("the other cluster has only %q of this one; form an empty cluster, and let that follow it", other.Path)
	}
	damaged := other.DamagedFiles() // they differ between the two snapshots
	for i, f := range damaged {
		damaged[i] = fs.UncopiedFile{Path: f.Path}
	}
	other.SetDamagedFiles(damaged)
	return other, err
}

// checkTakeOver checks by their records that one cluster was promoted in the place of another.
func checkTakeOver(promotedID string, promoted *fs.Mirror, formerID string, former *fs.Mirror) error {
	if promoted.Role != fs.MirrorPromoted || promoted.Source != formerID || former.Active() ||
		former.Source == promotedID && former.Moment > promoted.Moment {
		return refuse("the cluster %s has not just taken over from %s; --addr names the cluster that gives up its "+
			"changes, and if that is the promoted one, the command needs --undo-promotion", promotedID, formerID)
	}
	return nil
}

// require refuses a cluster that lacks a moment.
func (s Snapshots) require(ctx context.Context, t fs.Time) error {
	all, err := s.moments(ctx)
	if err == nil && (t == 0 || !slices.Contains(all, t)) {
		err = refuse("the cluster %s lacks the snapshot %s; form an empty cluster, and let that follow the primary",
			s.Of.ID, s.name(t))
	}
	return err
}
