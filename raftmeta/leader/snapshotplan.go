package leader

import (
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// plan is the schedule, and the snapshots that exist.
type plan struct {
	level    uint64
	config   state.Config
	schedule fs.SnapshotSchedule
	list     []fs.Snapshot
	mirror   fs.Mirror
}

func (s *scheduler) readPlan() (p plan, err error) {
	err = s.l.local(func(v *readView) (err error) {
		if p.level, err = v.Level(); err != nil {
			return err
		}
		if p.config, _, err = v.Config(); err != nil {
			return err
		}
		if p.schedule, err = v.SnapshotSchedule(); err != nil {
			return err
		}
		if p.mirror, err = v.Mirror(); err != nil {
			return err
		}
		p.list, err = v.Snapshots(false)
		return err
	})
	return p, err
}

// series is the automatic snapshots of one origin.
type series struct {
	origin fs.SnapshotOrigin
	every  time.Duration
	keep   int
	list   []fs.Snapshot // oldest first
}

func (p *plan) series() []series {
	all := []series{{origin: fs.OriginHourly, every: time.Hour, keep: p.schedule.Hourly},
		{origin: fs.OriginDaily, every: 24 * time.Hour, keep: p.schedule.Daily}}
	for i := range all {
		for _, s := range p.list {
			if s.Origin == all[i].origin {
				all[i].list = append(all[i].list, s)
			}
		}
	}
	return all
}

// due returns the origins of the snapshots to be made. The first ones are made an hour and a day
// after the cluster was formed.
func (p *plan) due(now time.Time) (due []fs.SnapshotOrigin) {
	for _, s := range p.series() {
		last := p.config.Created
		if len(s.list) > 0 {
			last = s.list[len(s.list)-1].Time
		}
		// The clock may have been ahead when the last one was made.
		if past := now.Sub(last.Std()); s.keep > 0 && (past >= s.every || past < -s.every) {
			due = append(due, s.origin)
		}
	}
	return due
}

// surplus returns the snapshots that are older than those which the schedule keeps, unless they are held.
func (p *plan) surplus() (old []fs.ExpiredSnapshot) {
	for _, s := range p.series() {
		for _, one := range s.surplus() {
			if one.Held {
				continue
			}
			old = append(old, fs.ExpiredSnapshot{Name: one.Name,
				Reason: fmt.Sprintf("the schedule keeps the last %d %s snapshots", s.keep, s.origin)})
		}
	}
	return old
}

// lateMax is how late a snapshot may be to count as one of those that the schedule keeps.
const lateMax = 24 * time.Hour

// surplus returns the snapshots to remove, the oldest first. A snapshot that was made after the clock has
// jumped, or after the cluster was off for long, is an extra one: it displaces none that was made on
// time. There are at most keep+1 extra ones, which is enough for a jump and its correction. If more
// come, and the clock was never set back for them, the cluster runs only now and then: all older
// snapshots go.
func (s *series) surplus() (old []fs.Snapshot) {
	onTime, extra, setBack := 0, 0, false
	for i, one := range slices.Backward(s.list) {
		switch {
		case onTime < s.keep && s.isOnTime(i):
			onTime++
		case onTime < s.keep && extra <= s.keep:
			extra++
			setBack = setBack || one.Time < s.list[i-1].Time
		case !setBack:
			return slices.Clone(s.list[:i+1])
		default:
			old = append(old, one)
		}
	}
	slices.Reverse(old)
	return old
}

func (s *series) isOnTime(i int) bool {
	if i == 0 {
		return true
	}
	late := s.list[i].Time.Std().Sub(s.list[i-1].Time.Std().Add(s.every))
	return late >= 0 && late <= lateMax
}
