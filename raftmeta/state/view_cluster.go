package state

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// clusterView has the methods of View that read the cluster's own records, and not the tree.
type clusterView struct{ r Reader }

// Config returns the cluster's configuration, or false before Init.
func (v clusterView) Config() (Config, bool, error) {
	var config Config
	ok, err := record.Get(v.r, []byte(record.KeyConfig), &config)
	return config, ok, err
}

// Stats returns the counts that the state keeps up to date. They are zero before Init.
func (v clusterView) Stats() (Stats, error) {
	var n record.Counters
	_, err := record.ReadCounters(v.r, &n)
	return n.Stats, err
}

// MinReplicas returns how many replicas a new blob needs now: Config.MinReplicas, but at most the
// number of storing nodes.
func (v clusterView) MinReplicas() (int, error) {
	config, n, err := v.configAndCounters()
	return record.MinReplicas(&config, &n), err
}

// configAndCounters reads what record.FillDerived needs.
func (v clusterView) configAndCounters() (config Config, n record.Counters, err error) {
	if config, _, err = v.Config(); err == nil {
		_, err = record.ReadCounters(v.r, &n)
	}
	return config, n, err
}

// Session returns a live session.
func (v clusterView) Session(id fs.SessionID) (SessionRecord, bool, error) {
	s, err := record.ReadSession(v.r, id)
	if err != nil || s == nil {
		return SessionRecord{}, false, err
	}
	config, n, err := v.configAndCounters()
	if err != nil {
		return SessionRecord{}, false, err
	}
	record.FillDerived(s, &config, &n)
	return *s, true, nil
}

// Sessions returns the live sessions by id.
func (v clusterView) Sessions() ([]SessionRecord, error) {
	config, n, err := v.configAndCounters()
	if err != nil {
		return nil, err
	}
	var list []SessionRecord
	err = record.List(v.r, record.KeySession, nil, func(_ []byte, s *SessionRecord) bool {
		record.FillDerived(s, &config, &n)
		list = append(list, *s)
		return true
	})
	return list, err
}

// NodeRecord is a member of the cluster. Its NodeInfo has only ID, Addr, Zone and Draining.
type NodeRecord struct {
	fs.NodeInfo
	Storing bool // it counts for MinReplicas
}

// NodeRecords returns the nodes by id.
func (v clusterView) NodeRecords() (list []NodeRecord, err error) {
	err = record.List(v.r, record.KeyNode, nil, func(key []byte, n *record.Node) bool {
		if !n.Removed {
			info := fs.NodeInfo{ID: fs.NodeID(key[1:]), Addr: n.Addr, Zone: n.Zone, Draining: n.Draining}
			list = append(list, NodeRecord{info, n.Storing})
		}
		return true
	})
	return list, err
}

// Nodes returns the nodes by id. They have only ID, Addr, Zone and Draining.
func (v clusterView) Nodes() ([]fs.NodeInfo, error) {
	records, err := v.NodeRecords()
	var list []fs.NodeInfo
	for i := range records {
		list = append(list, records[i].NodeInfo)
	}
	return list, err
}

// Removed reports whether a node was a member and has been removed.
func (v clusterView) Removed(id fs.NodeID) (bool, error) {
	var n record.Node
	_, err := record.Get(v.r, record.NodeKey(id), &n)
	return n.Removed, err
}

// ForgettingReplicas reports whether blobs may still list a removed node as a replica.
func (v clusterView) ForgettingReplicas() (bool, error) {
	id, _, err := record.ListedNode(v.r)
	return id != "", err
}

// Orphans returns at most limit orphans with numbers above past.
func (v clusterView) Orphans(past fs.Ino, limit int) ([]fs.Ino, error) {
	var list []fs.Ino
	if limit < 1 {
		return nil, fmt.Errorf("list %d orphans: %w", limit, fs.ErrInvalid)
	}
	err := record.Each(v.r, record.KeyOrphan, record.OrphanKey(past), func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, 1)
		list = append(list, fs.Ino(ino))
		return len(list) < limit, err
	})
	return list, err
}

// Reapable reports whether Reap would delete an inode. The inode must be an orphan. A directory must
// also be empty, and no other orphan may still name it as its last parent.
func (v clusterView) Reapable(ino fs.Ino) (bool, error) {
	i, err := record.ReadInode(v.r, ino)
	return i != nil && i.Nlink == 0 && i.OrphanCount == 0 && i.Entries == 0, err
}

// WithOrphansBelow returns some orphans and all orphans that lie below them, sorted. It searches the
// first limit orphans.
func (v clusterView) WithOrphansBelow(some []fs.Ino, limit int) ([]fs.Ino, error) {
	all, err := v.Orphans(0, limit)
	if err != nil {
		return nil, err
	}
	in := map[fs.Ino][]fs.Ino{}
	for _, ino := range all {
		i, err := record.FindInode(v.r, ino)
		if err != nil {
			return nil, err
		}
		in[i.ParentDir] = append(in[i.ParentDir], ino)
	}
	found := slices.Clone(some)
	for k := 0; k < len(found); k++ {
		found = append(found, in[found[k]]...)
		delete(in, found[k])
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// FreeingTails reports whether command.FreeTail has work to do.
func (v clusterView) FreeingTails() (bool, error) {
	ino, err := record.FirstTail(v.r)
	return ino != 0, err
}

// Level returns the feature level of the cluster; 0 before Init.
func (v clusterView) Level() (uint64, error) {
	var n record.Counters
	_, err := record.ReadCounters(v.r, &n)
	return n.Level, err
}
