package leader

import (
	"cmp"
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// One estimate of the space answers statfs, admits writes to full disks, and decides what gives way.
// See DESIGN.md, "Space of deleted files".

const (
	// An estimate that took longer than estimateCheap is used for estimateReuse times as long.
	estimateCheap = 20 * time.Millisecond
	estimateReuse = 10
)

// capacity is the space of the nodes, and what the cluster can free. All copies of a blob count as
// one.
type capacity struct {
	space.Cluster
	state.Unused
	unreported uint64 // deleted from the metadata, and not in the reports of the nodes yet
}

// coming returns what the nodes are going to report as freed, even if nothing more gives way.
func (c *capacity) coming() uint64 { return c.Garbage + c.unreported }

// available returns what fits above a level when all unused data has given way.
func (c *capacity) available(above space.Level) int64 {
	return c.FreeSoon(above) + int64(c.Sum()+c.unreported)
}

// owed returns the part of the available space that is not free yet.
func (c *capacity) owed() int64 { return c.available(space.Writes) - c.Free(space.Writes) }

type estimate struct {
	capacity
	until time.Time
}

// Statfs implements fs.Reader. It shows what can be written, so deleted files count as free space.
// A quota can lower the figures.
func (l *Leader) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	return readValue(ctx, l, func(s *readView) (fs.Statfs, error) {
		seen, err := s.seenBy(fs.CallerOf(ctx))
		if err != nil {
			return fs.Statfs{}, err
		}
		c, err1 := l.capacityIn(s)
		stats, err2 := s.Stats()
		if err := cmp.Or(err1, err2); err != nil {
			return fs.Statfs{}, err
		}
		free := min(max(l.promised(&c, space.Shown), 0), c.Total())
		whole := fs.Statfs{TotalBytes: uint64(c.Total()), FreeBytes: uint64(free), Inodes: stats.Inodes}
		return seen.StatfsReaped(ino, whole, l.sessions.isPinned)
	})
}

// promised is capacity.available without the space that writers have waited for in vain.
func (l *Leader) promised(c *capacity, above space.Level) int64 {
	return c.available(above) - l.reclaimer.full.Overdue(c.owed())
}

// nodeSpace returns the space of the nodes for data with the policy of an inode.
func (l *Leader) nodeSpace(s *readView, ino fs.Ino) (space.Cluster, error) {
	config, _, err1 := s.Config()
	policy, err2 := s.FilePolicy(ino)
	event := l.log.Nodes()
	c := space.Cluster{Nodes: event.Nodes, Replicas: cmp.Or(policy.Replicas, config.Replicas), MinReplicas: event.MinReplicas}
	return c, cmp.Or(err1, err2)
}

// disks is nodeSpace for the root directory. It is much cheaper than capacity.
func (l *Leader) disks() (c space.Cluster, err error) {
	err = l.local(func(s *readView) (err error) {
		c, err = l.nodeSpace(s, fs.RootIno)
		return err
	})
	return c, err
}

func (l *Leader) capacity() (c capacity, err error) {
	err = l.local(func(s *readView) (err error) {
		c, err = l.capacityIn(s)
		return err
	})
	return c, err
}

// capacityIn is measure, but it uses an expensive result for a while.
func (l *Leader) capacityIn(s *readView) (capacity, error) {
	began := time.Now()
	if e := l.reclaimer.estimate.Load(); e != nil && began.Before(e.until) {
		return e.capacity, nil
	}
	c, err := l.measure(s)
	if took := time.Since(began); err == nil && took > estimateCheap {
		l.reclaimer.estimate.Store(&estimate{c, began.Add(min(estimateReuse*took, time.Second))})
	}
	return c, err
}

func (l *Leader) measure(s *readView) (capacity, error) {
	nodes, now, err1 := l.sample(s)
	unused, err2 := s.Unused(l.sessions.isPinned)
	if !l.cfg.Compacts {
		unused.Dead = 0
	}
	return capacity{nodes, unused, l.reclaimer.freeing.Pending(now)}, cmp.Or(err1, err2)
}

func (l *Leader) sample(s *readView) (space.Cluster, freeing.Sample, error) {
	nodes, err1 := l.nodeSpace(s, fs.RootIno)
	stats, err2 := s.Stats()
	now := freeing.Sample{At: time.Now(), Blobs: int64(stats.BlobBytes), Free: nodes.FreeSoon(space.Empty)}
	return nodes, now, cmp.Or(err1, err2)
}

// sampleSpace records the used and free space, so that later estimates can see what was deleted
// since.
func (l *Leader) sampleSpace(s *readView) error {
	nodes, now, err := l.sample(s)
	if err != nil {
		return err
	}
	l.reclaimer.freeing.Add(now)
	if nodes.Free(space.Tight) > 0 {
		l.reclaimer.full.Reset()
	}
	return nil
}

func (l *Leader) isRepairStuck() bool { return l.cfg.RepairStuck != nil && l.cfg.RepairStuck() }

// CompactionNeed reports whether writers need the dead bytes in blobs, and whether the nodes have room
// for another blob of compacted data now.
func (l *Leader) CompactionNeed() (needed, hasRoom bool) {
	nodes, err := l.disks()
	lack := max(nodes.Total()/20-nodes.FreeSoon(space.Empty), -nodes.FreeSoon(space.Tight))
	if err != nil || lack <= 0 {
		return false, false
	}
	c, err := l.capacity()
	return err == nil && c.Dead > 0 && uint64(lack) > c.coming()+c.Deleted,
		nodes.Free(space.Compaction) >= int64(l.recent.bytes()+fs.BlobMax)
}
