package machine

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// env is what all parts of a change share: the tree, with the buffer for all writes, and the global
// records.
type env struct {
	posix.Namespace
	index       uint64
	config      record.Config
	initialized bool // the cluster has a configuration
	n           record.Counters
	suspension  record.Suspension // the last one

	policies        record.Policies
	policiesChanged bool

	// Inodes and names that scope checks and loop checks may still look at; see AncestorsTxMax.
	ancestorsLeft int
}

// change is the working state of one command. It reads from the store and buffers all writes until
// commit. Each of its parts keeps some kinds of records, and calls only the parts before it.
type change struct {
	env
	credentials credentials
	sessions    sessionTable
	nodes       nodeTable
	quotas      quotaAccounts
	blobs       blobTable
	trees       quotaTrees
	history     history
	trash       trash

	replacing   bool // the transaction has had an fs.KeepContent
	publication publication

	past   record.Reader // the snapshot that was opened last
	pastID fs.SnapshotID
	search searchMeter // past reads through it
}

func newChange(kv record.Reader, index uint64) (*change, error) {
	c := &change{env: env{index: index, ancestorsLeft: record.AncestorsTxMax}}
	e := &c.env
	c.credentials, c.sessions, c.quotas = credentials{e}, sessionTable{e}, quotaAccounts{env: e}
	c.nodes = nodeTable{e, make(map[fs.NodeID]bool)}
	c.blobs = blobTable{env: e, nodes: &c.nodes, quotas: &c.quotas, byID: make(map[fs.BlobID]*blob)}
	c.trees = quotaTrees{env: e, quotas: &c.quotas, blobs: &c.blobs}
	c.history = history{env: e, blobs: &c.blobs}
	c.trash = trash{env: e, history: &c.history}
	c.Namespace = posix.NewNamespace(kv, &clusterLedger{e, &c.blobs, &c.trees, &c.trash, &c.quotas})
	var err error
	if c.initialized, err = record.Get(kv, []byte(record.KeyConfig), &c.config); err != nil || !c.initialized {
		return c, err
	}
	c.InlineMax = uint64(c.config.InlineMax)
	ok, err := record.ReadCounters(kv, &c.n)
	if err == nil && !ok {
		err = record.Corrupt("the configuration exists, but the counters are missing")
	}
	c.Level = c.n.Level
	c.HasFlags = c.n.Level >= record.LevelSnapshots
	c.HasTails = c.n.Level >= record.LevelTails
	c.HasHints = c.n.Level >= record.LevelNameHints
	if err == nil {
		c.quotas.on, err = record.Get(kv, []byte(record.KeyAccounting), &c.quotas.Accounting)
	}
	if err == nil && c.n.Level >= record.LevelPolicies {
		_, err = record.Get(kv, []byte(record.KeyPolicies), &c.policies)
	}
	if err == nil && c.n.Level >= record.LevelSuspensionNumbers {
		_, err = record.Get(kv, []byte(record.KeySuspensions), &c.suspension)
	}
	return c, err
}

// bumpVersions ends an operation: every inode that it changed gets a new Version.
func (c *env) bumpVersions() {
	for _, i := range c.Touched {
		i.Touched, i.ChangedAfter = false, c.suspension
		if c.n.Level >= record.LevelInodeVersions {
			i.Version++
			continue
		}
		c.n.LastVersion++
		i.Version = c.n.LastVersion
	}
	c.Touched = c.Touched[:0]
}

// commit writes the change to the store, unless the command failed.
func (c *change) commit(kv record.KV, failed error) error {
	if failed != nil {
		return failed
	}
	if err := c.quotas.chargeTouched(); err != nil {
		return err
	}
	c.bumpVersions()
	for _, store := range [...]func() error{
		c.Store, c.history.keepHistory, c.blobs.storeBlobs, c.quotas.storeAccounts, c.storePolicies, c.trash.storeTrash,
	} {
		if err := store(); err != nil {
			return err
		}
	}
	if c.initialized {
		if err := c.Put([]byte(record.KeyCounters), &c.n); err != nil {
			return err
		}
	}
	return c.KV.Flush(kv)
}

// clusterLedger keeps the cluster's records in step with the tree.
type clusterLedger struct {
	*env
	*blobTable
	*quotaTrees
	*trash
	quotas *quotaAccounts
}

func (c *clusterLedger) CheckNewIno(ino fs.Ino) error {
	if ino == 0 || ino >= c.n.NextIno {
		return record.Refuse(fs.ErrInvalid)
	}
	i, err := c.Inode(ino)
	taken := i != nil
	if err == nil && !taken && c.n.Level >= record.LevelTrash { // the extents of a kept inode are still under its number
		taken, err = record.Has(c.KV, record.KeptKey(ino))
	}
	if err == nil && taken {
		return record.Refuse(fs.ErrInvalid)
	}
	return err
}

func (c *clusterLedger) CountInode(i *record.Inode) {
	c.n.Stats.Inodes++
	i.Counted = c.quotas.on
}

func (c *clusterLedger) AddOrphan(i *record.Inode) error {
	c.n.Stats.Orphans++
	c.noteOrphan(i)
	return c.Put(record.OrphanKey(i.Ino), &record.Orphan{})
}

func (c *clusterLedger) DropOrphan(i *record.Inode) error {
	c.n.Stats.Orphans--
	return c.KV.Delete(record.OrphanKey(i.Ino))
}

// load is record.Get, but refuses with ErrNotExist if there is no such record.
func (c *env) load(key []byte, r record.Value) error {
	found, err := record.Get(c.KV, key, r)
	if err == nil && !found {
		return record.Refuse(fs.ErrNotExist)
	}
	return err
}

// deleteExisting deletes a key, and refuses with ErrNotExist if there is none.
func (c *env) deleteExisting(key []byte) error {
	if err := c.load(key, nil); err != nil {
		return err
	}
	return c.KV.Delete(key)
}

func (c *env) deleteRange(from, to []byte) error {
	var keys [][]byte
	err := c.KV.Scan(from, to, func(key, _ []byte) bool {
		keys = append(keys, append([]byte(nil), key...))
		return true
	})
	for _, key := range keys {
		if err == nil {
			err = c.KV.Delete(key)
		}
	}
	return err
}

func (c *env) ancestry() record.Ancestry {
	return record.Ancestry{R: c.KV, Inode: c.Inode, Left: &c.ancestorsLeft,
		GivesUp: c.n.Level < record.LevelWholeSearches}
}
