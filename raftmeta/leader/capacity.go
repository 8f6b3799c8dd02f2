package leader

import (
	"cmp"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// disks returns the space of the nodes for data with the policy of the root directory.
func (l *Leader) disks() (space.Cluster, error) {
	return localValue(l, func(v state.View) (space.Cluster, error) { return l.space.Disks(v, fs.RootIno) })
}

func (l *Leader) sampleSpace(s *readView) error { return l.space.Observe(s.View) }

func (l *Leader) isRepairStuck() bool {
	stuck := l.cfg.RepairStuck != nil && l.cfg.RepairStuck()
	if stuck {
		l.lastStuck.Store(new(time.Now()))
	}
	return stuck
}

// writingFor is how long after a write the leader makes room for further ones.
const writingFor = 10 * time.Second

func (l *Leader) noteTightWrite() {
	now := time.Now()
	l.tightWrite.Store(&now)
}

func (l *Leader) isWriting() bool {
	wrote := l.tightWrite.Load()
	return wrote != nil && time.Since(*wrote) < writingFor
}

// GivesWay returns fs.SpaceStatus.GivesWay. It follows admitAddition.
func (l *Leader) GivesWay() (does bool) {
	nodes, err := l.disks()
	switch obstacle := nodes.Obstacle(fs.BlobMax); {
	case err != nil:
	case obstacle == space.WitnessFull:
		does, err = l.witnessGetsRoom(nodes)
	case obstacle == space.DisksFull:
		var c freeing.Capacity
		c, err = localValue(l, l.space.Recent)
		does = c.IsWorthWaiting(fs.BlobMax)
	}
	return does && err == nil
}

// witnessGetsRoom reports whether a full witness is freeing space, or the trash may make it do so.
func (l *Leader) witnessGetsRoom(nodes space.Cluster) (bool, error) {
	witnesses, _ := nodes.StandIns()
	t, err := localValue(l, state.View.Trash)
	return witnesses.FreeSoon(space.Writes) >= fs.BlobMax || nodes.Writers() > 0 && l.witnessRelief.MayHelp(t), err
}

// relief gathers the facts that decide whether deleted data gives way.
func (l *Leader) relief(v state.View) (space.Relief, freeing.Capacity, error) {
	c, err1 := l.space.Measure(v) // an earlier estimate would lack the garbage of the last removal
	freeable, err2 := state.Freeable(v, c.Unused)
	r := space.Relief{Cluster: c.Cluster, Repair: fs.Relocation{Counted: true}, RepairStuck: l.isRepairStuck(),
		Freeable: freeable + c.Garbage + c.Dead, Writing: l.isWriting()}
	r.LastStuck = *cmp.Or(l.lastStuck.Load(), new(time.Time))
	if l.cfg.Relocation != nil {
		r.Repair = l.cfg.Relocation()
	}
	return r, c, cmp.Or(err1, err2)
}

// CompactionNeed reports whether writers need the dead bytes in blobs, and whether the nodes have room
// for another blob of compacted data now.
func (l *Leader) CompactionNeed() (needed, hasRoom bool) {
	nodes, err := l.disks()
	lack := max(nodes.Total()/20-nodes.FreeSoon(space.Empty), -nodes.FreeSoon(space.Tight))
	if err != nil || lack <= 0 {
		return false, false
	}
	c, err1 := localValue(l, l.space.Recent)
	snapshots, err2 := localValue(l, func(v state.View) ([]fs.Snapshot, error) { return v.Snapshots(false) })
	if len(snapshots) > 0 { // they may keep the old blobs, and then have to go: so this is the last resort
		lack = -nodes.FreeSoon(space.Tight)
	}
	nodes.MinReplicas = nodes.Replicas
	return cmp.Or(err1, err2) == nil && c.Dead > 0 && lack > int64(c.Coming()+c.Deleted+c.History),
		nodes.Free(space.Compaction) >= int64(l.recent.bytes()+fs.BlobMax)
}

// NoteSearch tells the leader that a search for dead bytes has made progress, or has ended. Writers on full
// disks wait for it.
func (l *Leader) NoteSearch(ended bool) { l.space.Full.NoteSearch(ended) }
