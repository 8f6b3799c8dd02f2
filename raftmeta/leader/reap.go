package leader

import (
	"cmp"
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

// reapLoop frees the orphans that no session has pinned. Each is left alone for Config.Reap after the
// leader has first seen it.
func (l *Leader) reapLoop() {
	past := fs.Ino(0)
	for inherited := -1; l.ctx.Err() == nil; {
		orphans, err := l.listOrphans(past)
		// A whole round may consist of directories that wait for orphans with higher numbers.
		if past = 0; len(orphans) == reapRound {
			past = orphans[len(orphans)-1]
		}
		if err != nil {
			l.logger.Warn("cannot list the orphans", "err", err)
		} else if inherited < 0 {
			inherited = min(len(orphans), reapRound-1)
		}
		if err := l.local(l.sampleSpace); err != nil {
			l.logger.Warn("cannot measure the free space", "err", err)
		}
		_ = retry.Sleep(l.ctx, l.cfg.Reap)
		// Orphans of earlier terms may wait for a session that is away, but new ones must not pile up.
		if err == nil && len(orphans) > inherited {
			l.sessions.needPins()
		}
		if len(orphans) > 0 {
			l.needStages()
		}
		for len(orphans) > 0 && l.ctx.Err() == nil {
			piece := orphans[:min(cmp.Or(l.ownBatchOps(), reapInos), len(orphans))]
			orphans = orphans[len(piece):]
			l.reapPiece(piece)
		}
	}
}

func (l *Leader) listOrphans(past fs.Ino) (list []fs.Ino, err error) {
	err = l.local(func(s *readView) error {
		list, err = s.Orphans(past, reapRound)
		return err
	})
	return list, err
}

// reapBottomUp frees orphans, which are sorted, until ctx ends. Directories follow the orphans in them.
func (l *Leader) reapBottomUp(ctx context.Context, orphans []fs.Ino) error {
	for {
		ready, err := l.stillOrphans(orphans)
		if err != nil || len(ready) == 0 {
			return err
		}
		for piece := range slices.Chunk(ready, reapInos) {
			if ctx.Err() != nil {
				return nil
			}
			l.reapPiece(piece)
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
func (l *Leader) reapPiece(orphans []fs.Ino) {
	l.tidying.reaping <- struct{}{}
	defer func() { <-l.tidying.reaping }()
	list := l.sessions.pins.beginReap(slices.DeleteFunc(slices.Clone(orphans), l.hasName))
	defer l.sessions.pins.endReap(list)
	for left := list; len(left) > 0 && l.ctx.Err() == nil; {
		if err := l.cfg.Faults.At("reap.propose"); err != nil {
			l.logger.Debug("reap", "err", err)
		}
		_, err := l.changeInTurn(l.ctx, &command.Reap{Inos: left, Extents: reapExtents}, len(left))
		if err == nil {
			l.wakePruner() // a stage becomes a removed tree
			left, err = l.stillOrphans(left)
		}
		if err != nil {
			l.logger.Debug("cannot reap yet", "err", err)
			_ = retry.Sleep(l.ctx, l.cfg.Retry)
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
func (l *Leader) stillOrphans(inos []fs.Ino) (left []fs.Ino, err error) {
	err = l.local(func(s *readView) error {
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
func (l *Leader) needStages() {
	var stages []fs.Ino
	if err := l.local(func(s *readView) (err error) {
		stages, err = s.Stages(reapInos)
		return err
	}); err != nil {
		l.logger.Warn("cannot list the incomplete clones", "err", err)
	}
	t := l.sessions
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.sessions {
		if e.life.IsAway() && slices.ContainsFunc(stages, func(ino fs.Ino) bool { _, pinned := e.pins[ino]; return pinned }) {
			t.endIfAway([]fs.SessionID{id}, 0, "to remove its incomplete clone")
		}
	}
}
