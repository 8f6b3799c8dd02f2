package cache

import (
	"dfs/fs"
	"dfs/fs/vfs/journal"
)

// This file keeps the records up to date with the transactions that this mount has committed.

// Commit is one attempt to commit a transaction.
type Commit struct {
	tx        *fs.Tx
	applied   int
	exclusive map[fs.Ino]*entry // the leases on files whose data changes, when the attempt was sent
}

// BeginCommit is called before each attempt to commit a transaction. Its first operations, as many
// as applied says, are from the journal, so the records contain them already.
func (c *Cache) BeginCommit(tx *fs.Tx, applied int) Commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	commit := Commit{tx, applied, map[fs.Ino]*entry{}}
	for _, op := range tx.Ops[applied:] {
		if ino := fs.Changed(op); ino != 0 && c.isExclusive(ino) {
			commit.exclusive[ino] = c.entries[ino]
		}
	}
	return commit
}

// LearnCommit takes in a committed transaction. ops are its operations, followed by those that the
// leader has added. result has one Result for each.
func (re Reply) LearnCommit(commit Commit, ops []fs.Op, result *fs.TxResult) {
	c := re.c
	c.learnVersions(result.Results[:commit.applied])
	for i := commit.applied; i < len(ops); i++ {
		r := &result.Results[i]
		// partial: the default clause follows any other operation by its effects
		switch op := ops[i].(type) {
		case *fs.UpdateAtime:
			c.learnAtime(r.Attr)
			continue
		case *fs.Check, *fs.Remap: // the records may still name the old blobs; see LayoutAgeMax
			continue
		case *fs.Setattr:
			if op.Set&fs.SetSize != 0 {
				c.followData(op, commit, result.Index)
			} else if op.Set&fs.SetMode != 0 {
				c.follow(op, r) // changes the ACL, too; and learnAttr skips a directory with pending operations
			}
		default:
			if fs.Changed(op) != 0 {
				c.followData(op, commit, result.Index)
			} else {
				c.follow(op, r)
			}
		}
		c.learnAttr(r.Attr)
		c.learnAttr(r.Parent)
		c.learnAttr(r.Replaced)
	}
}

// learnVersions takes in the results of operations from the journal. The records have them already,
// except for the Versions, which the leader assigns.
func (c *Cache) learnVersions(results []fs.Result) {
	newest := map[fs.Ino]uint64{} // a directory is in the result of each operation on its names
	for i := range results {
		r := &results[i]
		for _, a := range [...]*fs.Attr{&r.Attr, &r.Parent, &r.Replaced} {
			newest[a.Ino] = max(newest[a.Ino], a.Version)
		}
	}
	for ino, version := range newest {
		if a, ok := c.records.Attr(ino); ok && version > a.Version {
			a.Version = version
			c.records.LearnAttr(&a)
			c.markChanged(ino)
		}
	}
}

// learnAttr takes in attributes from the result of a change that the leader has decided.
// Uncommitted changes by this mount remain.
func (c *Cache) learnAttr(a fs.Attr) {
	old, ok := c.records.Attr(a.Ino)
	if !ok {
		c.markChanged(a.Ino) // the record may be on its way
		return
	}
	if a.Version < old.Version {
		return
	}
	if c.pending[a.Ino] != nil {
		if a.Type == fs.TypeRegular { // its data has been flushed, so the journal changes only its names
			a.Nlink, a.Ctime = old.Nlink, max(a.Ctime, old.Ctime)
		} else {
			old.Version = a.Version
			a = old
		}
	}
	c.records.LearnAttr(&a)
	c.markChanged(a.Ino)
}

// learnAtime takes in the result of an fs.UpdateAtime. The mount may have another lease by now than
// when it sent the operation, so it learns only the atime, and only if the Version is the same.
func (c *Cache) learnAtime(a fs.Attr) {
	if old, ok := c.records.Attr(a.Ino); ok && old.Version == a.Version {
		old.Atime = a.Atime
		c.records.LearnAttr(&old)
		c.markChanged(a.Ino) // earlier replies contain the old atime
	}
}

// followData applies a decided change of a file's data to the records. It can do so only if the
// mount has held the file exclusively since the transaction was sent. Pages of a mapping may be
// flushed without that, and then others may have changed the file, too. Otherwise followData
// forgets the layout.
func (c *Cache) followData(op fs.Op, commit Commit, index uint64) {
	ino := fs.Changed(op)
	e := commit.exclusive[ino]
	if e == nil || c.entries[ino] != e || !c.isExclusive(ino) || c.records.Follow([]fs.Op{op}, commit.tx.Blobs, index) != nil {
		c.records.ForgetLayout(ino)
	} else if clone, ok := op.(*fs.Clone); ok && c.entries[clone.Src] != nil {
		// The extents are copies of the source's, and may be as old.
		e.located = min(e.located, c.entries[clone.Src].located)
	}
	c.markChanged(ino)
}

// follow applies a decided operation to the records. If that is not possible it forgets the records
// that the operation has changed.
func (c *Cache) follow(op fs.Op, r *fs.Result) {
	for _, n := range journal.NamesOf(op) {
		if dir, ok := c.records.Attr(n.Dir); ok && n.Dir == r.Parent.Ino && r.Parent.Version <= dir.Version {
			c.forgetChanged(op) // the records contain this change of the directory already, or a later one
			return
		}
	}
	if create, ok := op.(*fs.Create); ok { // so the name was free
		c.records.LearnAbsent(create.Parent, create.Name)
	}
	if _, err := c.records.Apply([]fs.Op{op}); err != nil {
		c.forgetChanged(op)
		return
	}
	for _, ino := range append(c.changedBy(op), r.Attr.Ino) {
		if c.markChanged(ino); c.entries[ino] == nil { // there are records only under a lease
			c.records.Forget(ino)
		}
	}
	// The result lacks the new Version of the old directory. If the journal has changes of that
	// directory, their results will bring it.
	if rename, ok := op.(*fs.Rename); ok && rename.Parent != rename.NewParent && c.pending[rename.Parent] == nil {
		c.forgetRecords(rename.Parent)
	}
}

// forgetChanged forgets the records that an operation may have changed.
func (c *Cache) forgetChanged(op fs.Op) {
	for _, ino := range c.changedBy(op) {
		c.forgetRecords(ino)
	}
}

func (c *Cache) forgetRecords(ino fs.Ino) {
	c.records.Forget(ino)
	if c.markChanged(ino); c.entries[ino] != nil {
		c.entries[ino].cleared = c.now
	}
}

// InvalidateChanged is Invalidate for the inodes that operations with an unknown outcome may have
// changed.
func (c *Cache) InvalidateChanged(ops []fs.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidate(c.changedBy(ops...))
}
