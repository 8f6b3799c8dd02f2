package state

import (
	"fmt"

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

// configAndCounters reads what SessionRecord.FillDerived needs.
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
	s.FillDerived(&config, &n)
	return *s, true, nil
}

// Sessions returns the live sessions by id.
func (v clusterView) Sessions() ([]SessionRecord, error) {
	config, n, err := v.configAndCounters()
	if err != nil {
		return nil, err
	}
	var list []SessionRecord
	err = record.Each(v.r, record.KeySession, nil, func(_, value []byte) (bool, error) {
		var s SessionRecord
		err := record.Decode(value, &s)
		s.FillDerived(&config, &n)
		list = append(list, s)
		return true, err
	})
	return list, err
}

// NodeRecord is a member of the cluster. Its NodeInfo has only ID, Addr, Zone and Draining.
type NodeRecord struct {
	fs.NodeInfo
	Storing bool // it counts for MinReplicas
}

// NodeRecords returns the nodes by id.
func (v clusterView) NodeRecords() ([]NodeRecord, error) {
	var list []NodeRecord
	err := record.Each(v.r, record.KeyNode, nil, func(key, value []byte) (bool, error) {
		var n record.Node
		err := record.Decode(value, &n)
		if !n.Removed {
			list = append(list, NodeRecord{fs.NodeInfo{ID: fs.NodeID(key[1:]), Addr: n.Addr, Zone: n.Zone, Draining: n.Draining}, n.Storing})
		}
		return true, err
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

// Reapable reports whether Reap would delete an inode: it is an orphan, and not the last parent
// directory of other orphans.
func (v clusterView) Reapable(ino fs.Ino) (bool, error) {
	i, err := record.ReadInode(v.r, ino)
	return i != nil && i.Nlink == 0 && i.OrphanCount == 0, err
}

// Level returns the feature level of the cluster; 0 before Init.
func (v clusterView) Level() (uint64, error) {
	var n record.Counters
	_, err := record.ReadCounters(v.r, &n)
	return n.Level, err
}

// Tokens returns the join tokens by id. It includes expired tokens that have not been deleted yet.
func (v clusterView) Tokens() ([]fs.JoinToken, error) {
	var list []fs.JoinToken
	err := record.Each(v.r, record.KeyToken, nil, func(key, value []byte) (bool, error) {
		var t record.Token
		err := record.Decode(value, &t)
		list = append(list, fs.JoinToken{ID: string(key[1:]), Role: t.Role, Expires: t.Expires, Uses: t.Uses})
		return true, err
	})
	return list, err
}

// Accounts returns the accounts by name, with their secrets. It includes expired accounts that have
// not been deleted yet.
func (v clusterView) Accounts() ([]fs.Account, error) { return record.Logins(v.r) }

// RevokedCertificates returns the revoked names of certificates.
func (v clusterView) RevokedCertificates() ([]fs.RevokedCertificate, error) {
	return record.RevokedCertificates(v.r)
}

// WithoutAccounts returns a reader that leaves out the accounts, for copies of the state that must
// not contain their secrets.
func WithoutAccounts(r Reader) Reader { return withoutLogins{r} }

type withoutLogins struct{ Reader }

// Scan implements [Reader].
func (r withoutLogins) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return r.Reader.Scan(from, to, func(key, value []byte) bool { return key[0] == record.KeyLogin || fn(key, value) })
}
