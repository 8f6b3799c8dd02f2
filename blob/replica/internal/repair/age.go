package repair

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/raftmeta/command"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

const (
	agePage  = 1024 // blobs in one command
	agePages = 16   // commands, or pages that are searched, in one round
	// markEvery is the time between two marks while the log grows. Short ages of policies get ageShare
	// marks.
	markEvery = 10 * time.Minute
	ageShare  = 32
	// Blobs that leave a class early get two sweeps, or their time at earlyBytesPerSecond, to do so. While a class
	// stays tight, they count as free space for earlyWaitMax, because they may not have moved yet.
	earlyWaitMax        = 10 * time.Minute
	earlyBytesPerSecond = 32 << 20
)

// Ager makes blobs old when they reach the age that their policy names, or when their class fills up. It
// also records the time, and the classes of the nodes, in the metadata. The nodes then move the copies.
type Ager struct {
	*task.Env
	searched   state.BlobRecord // no young blob up to here frees space in a tight class
	nextEarly  time.Time
	nextSearch time.Time  // of the young blobs
	leaving    departures // the blobs that were made old early
	deleted    eviction
	late       lateSpace
	servedAt   time.Time // when the last of them was
}

// Round proposes the commands that are due.
func (a *Ager) Round(ctx context.Context) (did Result) {
	term, leads := a.Meta.Leader()
	for page := 0; leads && page < agePages; page++ {
		var cmd command.Command
		err := a.Meta.View(func(v state.View, at catalog.Position) (err error) {
			cmd, err = a.plan(v, at, page == 0)
			return err
		})
		if err == nil && cmd == nil {
			break
		}
		if err == nil {
			err = propose(ctx, a.Env, "age.propose", term, cmd)
		}
		if err != nil {
			a.Log.Debug("could not record the ages of blobs; the next round tries again", "err", err)
			return Blocked
		}
		did = Progressed
	}
	return did
}

// plan returns the next command, or nil.
func (a *Ager) plan(v state.View, at catalog.Position, mayMark bool) (command.Command, error) {
	if level, err := v.Level(); err != nil || level < state.LevelClasses {
		return nil, err
	}
	now := fs.TimeOf(time.Now())
	marks, err1 := v.Ages()
	ages, err2 := v.YoungAges()
	classes, err3 := a.changedClasses(v)
	due, err4 := v.DueBlobs(now, agePage)
	switch err := cmp.Or(err1, err2, err3, err4); {
	case err != nil:
		return nil, err
	case mayMark && isMarkDue(&marks, ages, at.Index, now):
		return &command.MarkAge{Time: now}, nil
	case classes != nil:
		return classes, nil
	case len(due) > 0:
		return &command.AgeBlobs{Blobs: due}, nil
	}
	return a.planEarly(v, at, ages)
}

// isMarkDue reports whether entries have waited long enough for a mark. An idle cluster needs marks only
// to keep the clock of its young blobs going.
func isMarkDue(marks *state.Ages, ages []time.Duration, index uint64, now fs.Time) bool {
	if len(marks.Marks) == 0 {
		return true
	}
	since, every := time.Duration(now-marks.Time).Abs(), markEvery
	if len(ages) > 0 {
		every = min(every, ages[0]/ageShare)
	}
	return index > marks.Marks[len(marks.Marks)-1].Index && since >= every || len(ages) > 0 && since >= state.AgeStepMax/2
}

// changedClasses returns the command for a node whose classes differ from the recorded ones, or nil. Only
// policies need them.
func (a *Ager) changedClasses(v state.View) (*command.SetClasses, error) {
	matter, err1 := v.HasPolicies()
	recorded, err2 := v.Classes()
	if err := cmp.Or(err1, err2); err != nil || !matter {
		return nil, err
	}
	members := a.Pool.Members()
	for _, n := range members {
		has, can := classNames(&n), diskspace.Of(&n)
		if !can.Keeps {
			has = nil
		}
		if isKnown := !can.Keeps || has != nil && can.Serves; isKnown && !slices.Equal(has, recorded.Of(n.ID)) {
			return &command.SetClasses{Node: n.ID, Classes: has}, nil
		}
	}
	for _, n := range recorded.Nodes {
		if removed, err := v.Removed(n.Node); err != nil || removed {
			return &command.SetClasses{Node: n.Node}, err
		}
	}
	return nil, nil
}

// classNames returns the classes that a node has reported, sorted.
func classNames(n *fs.NodeInfo) (names []string) {
	for _, c := range n.Load.Classes.List() {
		names = append(names, c.Class)
	}
	slices.Sort(names)
	return names
}

// planEarly chooses blobs to move out of a nearly full class: deleted data first, then the oldest.
func (a *Ager) planEarly(v state.View, at catalog.Position, ages []time.Duration) (command.Command, error) {
	all := shortagesOf(a.Pool.Members())
	if len(all) == 0 {
		a.searched, a.deleted = state.BlobRecord{}, eviction{}
	}
	if len(all) == 0 || time.Since(a.servedAt) > earlyWaitMax {
		a.leaving = departures{}
	}
	short := all.without(a.leaving)
	if len(short) == 0 || a.Pacer.IsPaused() || time.Now().Before(a.nextEarly) {
		return nil, nil
	}
	found := departures{}
	switch cmd, bytes, isDone, err := a.deleted.plan(v, at, short, found); {
	case cmd != nil:
		a.leaving.addAll(found)
		a.late.add(found)
		a.noteServed("deleted data", len(cmd.Blobs), bytes)
		return cmd, nil
	case !isDone && time.Since(a.deleted.began) < headStart || a.late.covers(all):
		return nil, err
	case len(ages) == 0 || time.Now().Before(a.nextSearch):
		return nil, err
	}
	cmd, bytes := &command.AgeBlobs{}, uint64(0)
	for page := 0; page < agePages && len(cmd.Blobs) == 0; page++ {
		young, err := v.YoungBlobs(ages, &a.searched, agePage)
		if err != nil {
			return nil, err
		}
		for _, b := range young {
			if short.relieve(&b, b.Policy.ClassOf(true)) {
				cmd.Blobs, bytes = append(cmd.Blobs, b.ID), bytes+uint64(b.Length)
				a.leaving.add(&b)
			} else if len(cmd.Blobs) == 0 {
				a.searched = b
			}
		}
		if len(young) < agePage && len(cmd.Blobs) == 0 { // a class may be full for good, so do not search all the time
			a.searched, a.nextSearch = state.BlobRecord{}, time.Now().Add(earlyWaitMax)
			break
		}
	}
	if len(cmd.Blobs) == 0 {
		return nil, nil
	}
	a.noteServed("the oldest data", len(cmd.Blobs), bytes)
	return cmd, nil
}

func (a *Ager) noteServed(what string, blobs int, bytes uint64) {
	a.servedAt = time.Now()
	a.nextEarly = time.Now().Add(max(2*a.SweepEvery, time.Duration(bytes/earlyBytesPerSecond)*time.Second))
	a.Log.Info(what+" leaves a class of disks early, because it is nearly full", "blobs", blobs, "bytes", bytes)
}

// shortage is how many bytes should leave a tight class of a node, so that a quarter of it is free.
type shortage struct {
	node  fs.NodeInfo
	class string
	bytes int64
}

type shortages []shortage

func shortagesOf(nodes []fs.NodeInfo) (list shortages) {
	for _, n := range nodes {
		for _, c := range n.Load.Classes.List() {
			if diskspace.Of(&n).Serves && c.IsTight() {
				list = append(list, shortage{n, c.Class, int64(c.TotalBytes/4 - c.FreeBytes)})
			}
		}
	}
	return list
}

// departures has the bytes that are due to leave each class of each node.
type departures map[nodeClass]int64

type nodeClass struct {
	node  fs.NodeID
	class string
}

// add counts a young blob on all its nodes, also on those that are not short of space yet.
func (d departures) add(b *state.BlobRecord) {
	for _, node := range b.Replicas {
		d[nodeClass{node, b.Class()}] += int64(b.Length)
	}
}

func (d departures) addAll(more departures) {
	for place, bytes := range more {
		d[place] += bytes
	}
}

// without returns the shortages that are left after some departures.
func (list shortages) without(d departures) (left shortages) {
	for _, s := range list {
		s.bytes -= d[nodeClass{s.node.ID, s.class}]
		if s.bytes > 0 {
			left = append(left, s)
		}
	}
	return left
}

// relieve reports whether moving a blob eases a shortage, and if so subtracts the blob's length.
func (list shortages) relieve(b *state.BlobRecord, to string) (helps bool) {
	from := b.Class()
	for i := range list {
		s := &list[i]
		if s.bytes <= 0 || s.class != from || to == from || to == "" || !slices.Contains(b.Replicas, s.node.ID) {
			continue
		}
		if target, has := s.node.Load.Classes.Of(to); !has || !target.IsFull() { // without it, repair moves the replica
			s.bytes, helps = s.bytes-int64(b.Length), true
		}
	}
	return helps
}
