package machine

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// initCluster creates the root directory and stores the configuration and the founders. A second
// Init changes nothing.
func (c *change) initCluster(m *command.Init) error {
	if c.initialized {
		return nil
	}
	if m.Cluster == "" || m.MinReplicas < 1 || m.Replicas < m.MinReplicas || m.Replicas > record.ReplicasMax ||
		m.InlineMax < 0 || m.SessionTimeout < 1 {
		return record.Refuse(fs.ErrInvalid)
	}
	c.initialized = true
	c.config = record.Config{Cluster: m.Cluster, Replicas: m.Replicas, MinReplicas: m.MinReplicas, InlineMax: m.InlineMax,
		SessionTimeout: m.SessionTimeout, Created: m.Time}
	c.n = record.Counters{NextIno: fs.RootIno + 1, NextSession: 1}
	root := &record.Inode{Attr: fs.Attr{Ino: fs.RootIno, Type: fs.TypeDir, Mode: 0o755, Nlink: 2, Size: record.DirSize,
		Atime: m.Time, Mtime: m.Time, Ctime: m.Time, Btime: m.Time, Parent: fs.RootIno}, NextCookie: fs.FirstCookie}
	c.AddInode(root)
	for _, founder := range m.Founders {
		if err := c.nodes.putNode(&command.PutNode{Node: founder, Storing: true}); err != nil {
			return err
		}
	}
	return c.Put([]byte(record.KeyConfig), &c.config)
}

// skippedInos and skippedSessions are more than any node can have missed. Old 32-bit programs cannot
// use files with inode numbers above 1<<32.
const (
	skippedInos     = 1 << 28
	skippedSessions = 1 << 20
)

func (c *change) skipIDs() error {
	if c.n.Level < record.LevelForgetReplicas {
		return record.Refuse(fs.ErrNotSupported)
	}
	c.n.NextIno += skippedInos
	c.n.NextSession += skippedSessions
	return nil
}

// minReplicas returns how many votes a new blob needs now: Config.MinReplicas, but at most the
// number of storing nodes. So the first node of a cluster can serve alone, and one vote is no
// longer enough once a second node stores blobs. Only RemoveNode lowers the number.
func (c *env) minReplicas() int { return record.MinReplicas(&c.config, &c.n) }

// raiseLevel raises the feature level, unless it is as high already.
func (c *change) raiseLevel(m *command.RaiseLevel) error {
	if err := record.CheckLevel(m.Level); err != nil {
		return err
	}
	if c.n.Level < record.LevelSnapshotPolicies && m.Level >= record.LevelSnapshotPolicies && c.policies.Raised > 0 &&
		c.n.LastSnapshot > 0 {
		if err := c.raisePolicies(fs.RootIno); err != nil { // earlier scans did not look at snapshots
			return err
		}
	}
	if c.n.Level < record.LevelRepair && m.Level >= record.LevelRepair && c.n.Stats.Blobs > 0 {
		if err := c.Put([]byte(record.KeyIndexing), &record.Indexing{}); err != nil {
			return err
		}
	}
	if c.n.Level < record.LevelVoidVotes && m.Level >= record.LevelVoidVotes {
		if err := c.nodes.voidAll(); err != nil {
			return err
		}
	}
	if c.n.Level < record.LevelMachines && m.Level >= record.LevelMachines {
		if err := c.credentials.beginMachines(); err != nil {
			return err
		}
	}
	wasListing := c.n.Level >= record.LevelTreeScans
	c.n.Level = max(c.n.Level, m.Level)
	if !wasListing && c.policies.Scanned < c.policies.Raised { // it is unknown which policy has changed
		return c.listUnscanned(fs.RootIno)
	}
	return nil
}
