package mirror

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/treediff"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Source has the moments of a cluster: Snapshots, or Backups.
type Source interface {
	cluster() string
	// moments lists those that it still has, the oldest first.
	moments(context.Context) ([]fs.Time, error)
	// next returns a later moment, or 0. It exists from hold until release.
	next(ctx context.Context, after fs.Time) (fs.Time, error)
	hold(context.Context, fs.Time) error
	release(context.Context, fs.Time) error
	// writeDelta is that of fs.Mirrors. It returns the fs.Mirror.BackupMark of the new moment.
	writeDelta(context.Context, request, io.Writer) (mark fs.Time, _ error)
	// sendsAgain reports whether writeDelta understands request.again.
	sendsAgain() bool
	// read returns verified bytes of a blob, or errLost.
	read(ctx context.Context, info *fs.BlobInfo, off, n uint32) ([]byte, error)
	withTree(context.Context, fs.Time, func(*treediff.Tree) error) error
}

// request asks a Source for the changes of a directory.
type request struct {
	from, to fs.Time // from is 0 for an empty directory
	path     string
	again    []fs.Ino // see fs.DeltaRequest
	// With replaces, the mirror has files although from is 0. The source must then prove by the mark that
	// its own are newer, or return errWentBack.
	replaces bool
	mark     fs.Time
	// policies, unless nil, gets the directories with a policy. So a backup is not read again for them.
	policies *[]fs.Quota
	// access, unless nil, is called with that of a backup, for the same reason.
	access func(access) error
}

// Snapshots is a Source whose moments are snapshots. A moment's snapshot has the same name in the
// source and in the mirror.
type Snapshots struct {
	Of   *Cluster
	Peer string // id of the other cluster
}

func (s Snapshots) cluster() string { return s.Of.ID }

func (s Snapshots) name(t fs.Time) string {
	pair := sha256.Sum256([]byte(min(s.Of.ID, s.Peer) + " " + max(s.Of.ID, s.Peer)))
	return fmt.Sprintf("mirror-%.4x-%s", pair, backup.NameAt(t.Std()))
}

// moments compares the times, too: somebody may have made another snapshot with the name. Moment 0 is
// the empty mirror before its first round. Nodes give that snapshot the present time.
func (s Snapshots) moments(ctx context.Context) (list []fs.Time, err error) {
	all, _, err := s.Of.Snapshots(fs.WithoutSnapshotSizes(ctx))
	for _, one := range all {
		switch one.Name {
		case s.name(one.Time):
			list = append(list, one.Time)
		case s.name(0):
			list = append(list, 0)
		}
	}
	slices.Sort(list)
	return list, err
}

func (s Snapshots) next(ctx context.Context, after fs.Time) (fs.Time, error) {
	if m, err := s.Of.Mirror(ctx); err != nil || m.Active() { // a snapshot could have half of a round
		return 0, cmp.Or(err, refuse("the source is a mirror itself; follow its primary"))
	}
	all, err := s.moments(ctx) // the other direction may have left a later one
	return max(now(), slices.Max(append(all, after))+fs.Time(time.Millisecond)), err
}

func (s Snapshots) hold(ctx context.Context, t fs.Time) error {
	return s.Of.CreateSnapshot(ctx, s.name(t), t)
}

// release leaves a snapshot that an operator holds. A round after the end of that hold removes it.
func (s Snapshots) release(ctx context.Context, t fs.Time) error {
	if err := s.Of.RemoveSnapshot(ctx, s.name(t)); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrBusy) {
		return err
	}
	return nil
}

func (s Snapshots) writeDelta(ctx context.Context, q request, w io.Writer) (_ fs.Time, err error) {
	if q.replaces { // only the snapshot would be a proof
		return 0, errWentBack
	}
	if q.policies != nil {
		if *q.policies, err = s.policies(ctx, q.to); err != nil {
			return 0, err
		}
	}
	r := fs.DeltaRequest{To: s.name(q.to), Path: q.path, Again: &q.again}
	if q.from != 0 {
		r.From = s.name(q.from)
	}
	return 0, s.Of.Data.WriteDelta(ctx, r, w)
}

func (s Snapshots) sendsAgain() bool { return s.Of.Level >= state.LevelMirrorChecks }

func (s Snapshots) read(ctx context.Context, info *fs.BlobInfo, off, n uint32) ([]byte, error) {
	data, err := s.Of.read(ctx, info, off, n)
	if isDamage(err) || err != nil && ctx.Err() == nil && s.Of.lacksNodes(ctx, info.Replicas) {
		err = fmt.Errorf("%w: %w", errLost, err)
	}
	return data, err
}

func (s Snapshots) withTree(ctx context.Context, t fs.Time, fn func(*treediff.Tree) error) error {
	id, err := s.Of.FindSnapshot(ctx, s.name(t))
	if err != nil {
		return err
	}
	return fn(s.Of.Tree(id))
}

// Backups are the backups at a place. Incomplete ones count, because one damaged file in the cluster
// makes all its backups incomplete.
type Backups struct{ *backup.Reader }

func (b Backups) cluster() string { return b.Cluster }

func (b Backups) moments(context.Context) (list []fs.Time, _ error) {
	for _, one := range b.Backups {
		list = append(list, fs.TimeOf(one.Time()))
	}
	return list, nil
}

func (b Backups) next(ctx context.Context, after fs.Time) (fs.Time, error) {
	all, err := b.moments(ctx)
	if slices.Max(all) <= after {
		return 0, err
	}
	return slices.Max(all), err
}

func (Backups) hold(context.Context, fs.Time) error    { return nil }
func (Backups) release(context.Context, fs.Time) error { return nil }
func (Backups) sendsAgain() bool                       { return true }

func (b Backups) writeDelta(ctx context.Context, q request, w io.Writer) (mark fs.Time, err error) {
	err = b.WithMetadata(ctx, backup.NameAt(q.to.Std()), func(after state.View) (err error) {
		if mark, err = after.BackupMark(q.to); err != nil {
			return err
		}
		if q.policies != nil {
			if *q.policies, err = diagnosis.Policies(after.Quotas); err != nil {
				return err
			}
		}
		if q.access != nil {
			a, err := accessIn(after)
			if err == nil {
				err = q.access(a)
			}
			if err != nil {
				return err
			}
		}
		write := func(before state.View, mark fs.Time) error {
			if q.from != 0 || q.replaces {
				if newer, err := after.DescendsFrom(before, mark); err != nil || !newer {
					return cmp.Or(err, errWentBack)
				}
			}
			return after.WriteDeltaAgain(before, q.path, q.again, w)
		}
		if q.from == 0 {
			return write(state.View{}, q.mark)
		}
		err = b.WithMetadata(ctx, backup.NameAt(q.from.Std()), func(before state.View) error {
			mark, err := before.BackupMark(q.from)
			if err != nil {
				return err
			}
			return write(before, mark)
		})
		if errors.Is(err, fs.ErrCorrupt) { // as good as deleted
			err = fmt.Errorf("%v: %w", err, errNoBase)
		}
		return err
	})
	return mark, err
}

func (b Backups) read(ctx context.Context, info *fs.BlobInfo, off, n uint32) ([]byte, error) {
	data, err := b.ReadBlob(ctx, info)
	switch {
	case isDamage(err) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG):
		return nil, fmt.Errorf("%w: %w", errLost, err)
	case err != nil:
		return nil, err
	}
	return data[off : off+n], nil
}

func (b Backups) withTree(ctx context.Context, t fs.Time, fn func(*treediff.Tree) error) error {
	return b.WithMetadata(ctx, backup.NameAt(t.Std()), func(v state.View) error { return fn(treediff.OfBackup(v, b.ReadBlob)) })
}
