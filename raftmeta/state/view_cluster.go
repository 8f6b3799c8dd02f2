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

// Tokens returns the join tokens by id. It includes expired tokens that have not been deleted yet.
func (v clusterView) Tokens() (list []fs.JoinToken, err error) {
	err = record.List(v.r, record.KeyToken, nil, func(key []byte, t *record.Token) bool {
		list = append(list, fs.JoinToken{ID: string(key[1:]), Role: t.Role, Expires: t.Expires, Uses: t.Uses})
		return true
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

func (r withoutLogins) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return r.Reader.Scan(from, to, func(key, value []byte) bool { return key[0] == record.KeyLogin || fn(key, value) })
}

// Outcome says whether a transaction has committed, as far as the state still knows.
type Outcome uint8

// The outcomes. Only Undecided can change, except that Committed and Aborted can become Forgotten.
const (
	// Undecided: the transaction may still commit.
	Undecided Outcome = iota
	// Committed: the transaction was applied.
	Committed
	// Aborted: the transaction was refused or aborted.
	Aborted
	// Forgotten: the transaction can no longer commit, but may have done so before: its result has
	// been deleted. If it did commit, its blobs were added to the blob table at that time.
	Forgotten
)

func (o Outcome) String() string {
	switch o {
	case Undecided:
		return "undecided"
	case Committed:
		return "committed"
	case Aborted:
		return "aborted"
	}
	return "forgotten"
}

// Outcome returns the outcome of a transaction. A storage node may drop a blob that is staged under
// the transaction if the outcome is not Undecided and the blob is not in the blob table. It must
// ask for the outcome first, or ask both on one read view: otherwise the transaction could commit
// between the two questions. DESIGN.md explains why the result of this check stays true.
func (v clusterView) Outcome(tx fs.TxID, epoch fs.Epoch) (Outcome, error) {
	s, err := record.ReadSession(v.r, tx.Session)
	if err != nil {
		return Undecided, err
	}
	if s == nil {
		return v.outcomeWithoutSession(tx.Session)
	}
	if s.Epoch != epoch {
		// session ids are never reused, so no session will ever have this id and epoch
		return Aborted, nil
	}
	result, err := record.ReadResult(v.r, tx)
	switch {
	case err != nil:
		return Undecided, err
	case result != nil && result.Err == fs.CodeOK:
		return Committed, nil
	case result != nil:
		return Aborted, nil
	case tx.Seq < s.Done:
		return Forgotten, nil
	}
	return Undecided, nil
}

// outcomeWithoutSession returns the outcome of a transaction whose session does not exist: either
// the session has ended, or this state is too old to contain it.
func (v clusterView) outcomeWithoutSession(id fs.SessionID) (Outcome, error) {
	var n record.Counters
	initialized, err := record.ReadCounters(v.r, &n)
	if err != nil || !initialized || id >= n.NextSession {
		return Undecided, err
	}
	return Forgotten, nil
}

// VoidedAt returns the index of the last log entry that has voided a node's votes, or 0.
func (v clusterView) VoidedAt(id fs.NodeID) (uint64, error) {
	var n record.Node
	_, err := record.Get(v.r, record.NodeKey(id), &n)
	return n.VoidedAt, err
}
