package leader

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

const (
	// scheduleEvery is how often the leader looks whether a snapshot is due, or must give way.
	scheduleEvery = time.Minute
	// When writers are about to wait for space, it looks every scheduleTick. A look may read the whole
	// history, so it also pauses schedulePause times as long as the last one took.
	scheduleTick  = time.Second / 2
	schedulePause = 10
)

// scheduler makes automatic snapshots and removes old ones.
type scheduler struct {
	l *Leader
	// shortSince is the Raft index at which the leader has first seen the shortage of space after
	// the last removal; 0: there is no shortage. Garbage up to there is space that is about to be
	// freed.
	shortSince uint64
	// Deleted names are numbered with rising cookies. Those below trashEnd were in the trash when space
	// became short. trashEnd is 0 while there is enough space.
	trashEnd fs.Cookie
	paused   bool // no snapshots are made, because of a shortage
	hurried  bool // for tests: since the cluster was formed, each hour has taken five seconds
	// waited is how long this step has waited for removals. That took no processor time.
	waited time.Duration
}

func (l *Leader) followSchedule() {
	s := scheduler{l: l}
	s.hurried = l.cfg.Faults.At("schedule.hurry") != nil
	last, took := time.Now(), time.Duration(0)
	retry.Every(l.ctx, scheduleTick, func() {
		pause := time.Since(last)
		if due := s.hurried || pause >= scheduleEvery || pause >= schedulePause*took && s.isUrgent(); !due {
			return
		}
		last, s.waited = time.Now(), 0
		err := s.step(last)
		took = time.Since(last) - s.waited
		if err != nil && l.ctx.Err() == nil {
			l.logger.Warn("cannot make or remove an automatic snapshot; trying again", "err", err)
			took = scheduleEvery // so the next attempt is a regular one
		}
	})
}

// isUrgent reports whether writers are about to wait for space.
func (s *scheduler) isUrgent() bool {
	event := s.l.log.Nodes()
	return space.Cluster{Nodes: event.Nodes, MinReplicas: event.MinReplicas}.FreeSoon(space.Tight) < 0
}

// step does what is due. It makes snapshots before it looks for old ones, so a snapshot goes only
// after its successor exists.
func (s *scheduler) step(now time.Time) error {
	p, err := s.readPlan()
	if err != nil || p.level < state.LevelSnapshots {
		return err
	}
	if formed := p.config.Created.Std(); s.hurried {
		now = formed.Add(720 * now.Sub(formed))
	}
	nodes, err := s.l.disks()
	if err != nil {
		return err
	}
	short, err := s.findShortage(nodes)
	if err != nil {
		return err
	}
	s.setPaused(short)
	var failed error
	if !s.paused && !p.mirror.Applying { // they stay due until the round has ended
		for _, origin := range p.due(now) {
			failed = errors.Join(failed, s.create(origin, now))
		}
		if p, err = s.readPlan(); err != nil {
			return errors.Join(failed, err)
		}
	}
	old := p.surplus()
	if s.paused && len(old) == 0 {
		old, err = s.toFreeSpace(short)
		failed = errors.Join(failed, err)
	}
	for _, e := range old {
		e.Time, s.shortSince = fs.TimeOf(now), 0
		failed = errors.Join(failed, s.expire(e, p.level))
	}
	return failed
}

func (s *scheduler) setPaused(short shortage) {
	paused := short != shortage{}
	switch {
	case paused && !s.paused:
		s.l.logger.Warn("no automatic snapshots are made until there is more space", "reason", short.reason)
	case !paused && s.paused:
		s.l.logger.Info("there is space for automatic snapshots again")
		s.shortSince, s.trashEnd = 0, 0
	}
	s.paused = paused
}

func (s *scheduler) create(origin fs.SnapshotOrigin, now time.Time) error {
	name := string(origin) + "-" + now.Format(fs.SnapshotTimeFormat)
	if err := s.l.makeSnapshot(s.l.ctx, &command.MakeSnapshot{Name: name, Time: fs.TimeOf(now), Origin: origin}); err != nil {
		return fmt.Errorf("create snapshot %q: %w", name, err)
	}
	return nil
}

func (s *scheduler) expire(e fs.ExpiredSnapshot, level uint64) error {
	var cmd command.Command = &command.ExpireSnapshot{ExpiredSnapshot: e}
	if level < state.LevelSnapshotOrigins {
		cmd = &command.RemoveSnapshot{Name: e.Name}
	}
	began := time.Now()
	err := s.l.removeSnapshot(s.l.ctx, e.Name, cmd)
	if s.waited += time.Since(began); err != nil {
		return fmt.Errorf("remove snapshot %q because %s: %w", e.Name, e.Reason, err)
	}
	if e.Early {
		s.l.logger.Warn("removed an automatic snapshot early, to free space", "snapshot", e.Name, "reason", e.Reason)
	} else {
		s.l.logger.Info("removed an automatic snapshot", "snapshot", e.Name, "reason", e.Reason)
	}
	return nil
}

// toFreeSpace returns the snapshot to remove early. There is none while the space of earlier
// removals is still being freed, or if no removal would free any.
func (s *scheduler) toFreeSpace(short shortage) (old []fs.ExpiredSnapshot, err error) {
	err = s.l.local(func(v *readView) error {
		if first, err := s.isTrashFirst(v, short); err != nil || first {
			s.shortSince = 0
			return err
		}
		if forgetting, err := v.ForgettingHistory(); err != nil || forgetting {
			s.shortSince = 0
			return err
		}
		if coming, err := s.isSpaceComing(v, short); err != nil || coming {
			return err
		}
		name, err := v.OldestToFreeSpace(short.metadata)
		if name != "" {
			old = []fs.ExpiredSnapshot{{Name: name, Reason: short.reason, Early: true}}
		}
		return err
	})
	return old, err
}

// isSpaceComing reports whether the next removal should wait for space that is being freed.
func (s *scheduler) isSpaceComing(v *readView, short shortage) (bool, error) {
	if !short.metadata {
		r, c, err := s.l.relief(v.View)
		coming, urgent := c.Coming()+c.Deleted, s.isUrgent()
		if !urgent { // the removal of a snapshot of small files yields only dead bytes
			coming += c.Dead
		}
		if enough := coming >= r.Shortage(space.LeftBySnapshots).Bytes; err != nil || enough || urgent {
			return enough, err
		}
	}
	if s.shortSince == 0 {
		s.shortSince = v.index
	}
	return v.HasGarbageUpTo(s.shortSince)
}

// isTrashFirst reports whether the trash has yet to give way. Files that were deleted after the shortage
// began do not count, because there may always be some.
func (s *scheduler) isTrashFirst(v *readView, short shortage) (bool, error) {
	t, err := v.Trash()
	if t == nil || t.Bytes == 0 && !short.metadata {
		return false, err
	}
	if s.trashEnd == 0 {
		s.trashEnd = t.NextCookie
	}
	if !short.metadata && fs.Cookie(s.l.trashSpent.Load()) >= s.trashEnd {
		return false, nil
	}
	next, err := v.TrashedNames(state.TrashedName{}, 1)
	return len(next) > 0 && next[0].Cookie < s.trashEnd, err
}

// shortage describes why the cluster is nearly full. It is zero if there is enough space.
type shortage struct {
	reason   string
	metadata bool // space for metadata is short; otherwise that for file data
}

// findShortage needs measured evidence: a node that takes no blobs may also be drained, or have a
// disk that hangs or has failed.
func (s *scheduler) findShortage(nodes space.Cluster) (shortage, error) {
	metaFull := s.l.logSpace.full.Load()
	for _, n := range nodes.Nodes {
		if metaFull != nil && *metaFull == n.ID && n.State == fs.NodeAlive && n.Load.MetaFull {
			return shortage{reason: fmt.Sprintf("node %s has no space for metadata", n.ID), metadata: true}, nil
		}
	}
	if nodes.Shortage(space.LeftBySnapshots, s.l.isRepairStuck()).Bytes == 0 {
		return shortage{}, nil
	}
	lack, err := localValue(s.l, func(v state.View) (space.Shortage, error) {
		r, _, err := s.l.relief(v)
		return r.Shortage(space.LeftBySnapshots), err
	})
	if err != nil || lack.Bytes == 0 {
		return shortage{}, err
	}
	var full []string
	for _, id := range lack.Nodes {
		full = append(full, string(id))
	}
	const named = 5
	if more := len(full) - named; more > 0 {
		full = append(full[:named], fmt.Sprintf("and %d more nodes", more))
	}
	return shortage{reason: "the disks are nearly full on " + strings.Join(full, ", ")}, nil
}
