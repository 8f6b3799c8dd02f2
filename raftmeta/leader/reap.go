package leader

import (
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
)

const (
	reapRound   = 64 << 10 // orphans looked at in one round
	reapInos    = 256      // of them in one command
	reapExtents = 4096     // extents freed by one command
)

// reaper frees the orphans that no session pins.
type reaper struct{ l *Leader }

// run frees the orphans that no session has pinned. Each is left alone for Config.Reap after the
// leader has first seen it.
func (r reaper) run() {
	past := fs.Ino(0)
	for inherited := -1; r.l.ctx.Err() == nil; {
		orphans, err := r.orphans(past)
		// A whole round may consist of directories that wait for orphans with higher numbers.
		if past = 0; len(orphans) == reapRound {
			past = orphans[len(orphans)-1]
		}
		if err != nil {
			r.l.logger.Warn("cannot list the orphans", "err", err)
		} else if inherited < 0 {
			inherited = min(len(orphans), reapRound-1)
		}
		if err := r.l.local(r.l.sampleSpace); err != nil {
			r.l.logger.Warn("cannot measure the free space", "err", err)
		}
		_ = retry.Sleep(r.l.ctx, r.l.cfg.Reap)
		// Orphans of earlier terms may wait for a session that is away, but new ones must not pile up.
		if err == nil && len(orphans) > inherited {
			r.l.sessions.arbiter.needPins()
		}
		if len(orphans) > 0 {
			r.needStages()
		}
		for len(orphans) > 0 && r.l.ctx.Err() == nil {
			piece := orphans[:min(reapInos, len(orphans))]
			orphans = orphans[len(piece):]
			r.reapPiece(piece)
		}
	}
}

func (r reaper) orphans(past fs.Ino) (list []fs.Ino, err error) {
	err = r.l.local(func(s *readView) error {
		list, err = s.Orphans(past, reapRound)
		return err
	})
	return list, err
}

// reapBottomUp frees orphans, which are sorted, until ctx ends. Directories follow the orphans in them.
func (r reaper) reapBottomUp(ctx context.Context, orphans []fs.Ino) error {
	for {
		ready, err := r.stillOrphans(orphans)
		if err != nil || len(ready) == 0 {
			return err
		}
		for piece := range slices.Chunk(ready, reapInos) {
			if ctx.Err() != nil {
				return nil
			}
			r.reapPiece(piece)
		}
		orphans = slices.DeleteFunc(orphans, func(ino fs.Ino) bool {
			_, tried := slices.BinarySearch(ready, ino)
			return tried
		})
	}
}

// reapPiece frees those orphans that no session pins, with as many commands as it takes. It repeats
// a failed proposal until the term ends: the command may yet be committed, and until its outcome is
// known the inodes must not be pinned.
func (r reaper) reapPiece(orphans []fs.Ino) {
	r.l.reclaimer.reaping <- struct{}{}
	defer func() { <-r.l.reclaimer.reaping }()
	list := r.l.sessions.pins.beginReap(slices.DeleteFunc(slices.Clone(orphans), r.l.hasName))
	defer r.l.sessions.pins.endReap(list)
	for left := list; len(left) > 0 && r.l.ctx.Err() == nil; {
		if err := r.l.cfg.Faults.At("reap.propose"); err != nil {
			r.l.logger.Debug("reap", "err", err)
		}
		_, err := r.l.change(r.l.ctx, &command.Reap{Inos: left, Extents: reapExtents})
		if err == nil {
			r.l.wakePruner() // a stage becomes a removed tree
			left, err = r.stillOrphans(left)
		}
		if err != nil {
			r.l.logger.Debug("cannot reap yet", "err", err)
			_ = retry.Sleep(r.l.ctx, r.l.cfg.Retry)
		}
	}
}

// hasName reports whether an inode has a link. An orphan can get one if it was made with O_TMPFILE.
func (l *Leader) hasName(ino fs.Ino) bool {
	var a fs.Attr
	err := l.local(func(s *readView) (err error) {
		a, err = s.Getattr(ino)
		return err
	})
	return err == nil && a.Nlink > 0
}

// stillOrphans returns the inodes that are left to reap. The local state has applied the command
// that has just returned. A directory that is still the home of other orphans is not among them; it
// is reaped after those.
func (r reaper) stillOrphans(inos []fs.Ino) (left []fs.Ino, err error) {
	err = r.l.local(func(s *readView) error {
		for _, ino := range inos {
			reapable, err := s.Reapable(ino)
			if err != nil {
				return fmt.Errorf("look for orphan %d: %w", ino, err)
			}
			if reapable {
				left = append(left, ino)
			}
		}
		return nil
	})
	if err != nil {
		return inos, err
	}
	return left, nil
}

// needStages ends the sessions that are away and pin a stage. The incomplete clone in it takes quota,
// which the next attempt needs, and its snapshot keeps the deleted data of the whole cluster.
func (r reaper) needStages() {
	var stages []fs.Ino
	if err := r.l.local(func(s *readView) (err error) {
		stages, err = s.Stages(reapInos)
		return err
	}); err != nil {
		r.l.logger.Warn("cannot list the incomplete clones", "err", err)
	}
	t := r.l.sessions
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.sessions {
		if e.life.IsAway() && slices.ContainsFunc(stages, func(ino fs.Ino) bool { _, pinned := e.pins[ino]; return pinned }) {
			t.arbiter.endIfAway([]fs.SessionID{id}, 0, "to remove its incomplete clone")
		}
	}
}
