// Package mirror keeps one cluster equal to another one, or to its backups.
//
// A moment is the source at one time: a snapshot, or a backup. A round takes the mirror from one moment
// to the next. It first stores all that it needs in the mirror, and then changes the files, so it can
// always be finished or dropped without the source. DESIGN.md has the invariants.
package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// ErrRefused says that another attempt would fail in the same way.
var ErrRefused = errors.New("refused")

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

// Process changes a mirror. It takes over from all earlier processes, and yields to a later one.
type Process struct {
	Path     string        // the directory of the source
	Every    time.Duration // see fs.Mirror; a round may raise it; 0: as before
	Keep     int           // how many moments stay as snapshots; 0: see chooseKeep
	Temp     string        // local directory for the list of changes; empty: the system's
	Rate     uint64        // bytes of file data that it copies in a second; 0: no limit
	Logger   *slog.Logger
	Progress func(doneBytes, allBytes uint64)

	NoPolicies bool // a promotion does not set those of the source

	id        string
	claimed   bool // the cluster has accepted it as its writer
	inherited bool // Keep is the length of a longer history, which must not shrink

	whyNoPolicies string // the last reason that notePolicies has logged
}

// Result says where a mirror is, and what the last round has done.
type Result struct {
	Moment     fs.Time
	Snapshot   string // that has the moment
	Resumed    bool   // an earlier attempt has chosen the moment, so the source may have a later one
	Operations uint64
	Bytes      uint64            // of file data that the round needed
	Damaged    []fs.UncopiedFile // the mirror lacks their data
}

// Finish completes the work that needs no source: a round that is being applied, or a rewind.
func (p *Process) Finish(ctx context.Context, to *Cluster) error {
	m, err := to.Mirror(ctx)
	if err = cmp.Or(err, mayFollow(&m)); err != nil || !m.Applying && m.Role != fs.MirrorRewinding {
		return err
	}
	_, err = p.write(ctx, to, m, func(r *round) error { return r.resume(ctx) })
	return err
}

func mayFollow(m *fs.Mirror) error {
	if m.Role == fs.MirrorStopped {
		return errWentBack
	}
	if m.Role == fs.MirrorPromoting || m.Role == fs.MirrorReverting || m.Role == fs.MirrorPromoted {
		return refuse(`this cluster was promoted, so no source may overwrite it; see "dfs mirror demote"`)
	}
	return nil
}

// Round takes a mirror to the next moment of its source, or to that of an interrupted round. An empty
// cluster becomes a mirror.
func (p *Process) Round(ctx context.Context, to *Cluster, from Source) (Result, error) {
	m, err := to.Mirror(ctx)
	if err = cmp.Or(err, mayFollow(&m), p.limitInterval(ctx, to, from)); err != nil {
		return Result{}, err
	}
	// Until the first files appear, the operator may correct a mistake.
	if m.Moment == 0 && !m.Applying && (m.Next == 0 || m.Source == from.cluster()) {
		m.Role, m.Source, m.Path, m.Since = fs.MirrorFollowing, from.cluster(), p.Path, cmp.Or(m.Since, now())
	}
	switch {
	case from.cluster() == to.ID:
		return Result{}, refuse("the source is this cluster itself; name the nodes of the mirror with --addr")
	case from.cluster() != m.Source || p.Path != m.Path:
		return Result{}, refuse("this is a mirror of %q in the cluster %s, not of %q in %s; check the source and --path",
			m.Path, m.Source, p.Path, from.cluster())
	}
	if m.Version > 0 { // otherwise it is empty, or is refused for that reason
		if err := to.checkQuotas(ctx); err != nil {
			return Result{}, err
		}
	}
	return p.write(ctx, to, m, func(r *round) error {
		if err := p.copyAccessOf(ctx, to, from); err != nil {
			return err
		}
		if err := r.resume(ctx); err != nil {
			return err
		}
		if err := r.follow(ctx, from); err != nil {
			return err
		}
		return r.noteBackupTime(ctx, from)
	})
}

// write stores a record that names a new writer, and calls fn with a mount of that writer. So nothing that
// an earlier attempt has sent can be committed any more.
func (p *Process) write(ctx context.Context, c *Cluster, m fs.Mirror, fn func(*round) error) (Result, error) {
	if p.claimed && !strings.HasPrefix(m.Writer, p.id) {
		return Result{}, refuse(`another "dfs mirror" has taken over this cluster`)
	}
	p.id = cmp.Or(p.id, fs.MirrorWriterPrefix+rand.Text()[:8]+"-")
	m.Writer, m.Every = fmt.Sprint(p.id, m.Version), cmp.Or(p.Every, m.Every, DefaultInterval)
	r := &round{Process: p, own: Snapshots{c, m.Source}, state: m}
	err := r.save(ctx)
	if errors.Is(err, fs.ErrNotEmpty) {
		err = refuse("this cluster has files, and only an empty one can become a mirror; name its nodes with --addr")
	}
	if err != nil {
		return Result{}, err
	}
	p.claimed = true
	err = c.Mount(ctx, m.Writer, func(f *vfs.FS) (err error) {
		if r.work, err = findWorkDir(ctx, f, c, &m); err != nil {
			return err
		}
		return fn(r)
	})
	r.result.Moment, r.result.Snapshot = r.state.Moment, r.own.name(r.state.Moment)
	r.result.Damaged = r.state.DamagedFiles()
	return r.result, err
}

// now returns the time in whole milliseconds, because the names of snapshots have that precision.
func now() fs.Time { return fs.TimeOf(time.Now().Truncate(time.Millisecond)) }
