package cache

import (
	"errors"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
)

// This file updates the cached metadata after this mount has committed a transaction. The leader may
// apply transaction A before B, and the reply to B may still arrive first. See DESIGN.md, "Late replies".

// Commit is a transaction that is being committed.
type Commit struct {
	tx      *fs.Tx
	applied int
	batch   *journal.Batch // that the transaction commits, or nil
}

// BeginCommit is called before a transaction is first sent. Its first operations, as many
// as applied says, are the oldest batch of the journal, so the records contain them already.
func (c *Cache) BeginCommit(tx *fs.Tx, applied int) Commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	if applied == 0 || len(c.batches) == 0 {
		return Commit{tx, applied, nil}
	}
	return Commit{tx, applied, c.batches[0]}
}

// LearnCommit takes in a committed transaction. ops are its operations, followed by those that the
// leader has added. result has one Result for each.
func (re Reply) LearnCommit(commit Commit, ops []fs.Op, result *fs.TxResult) {
	c := re.c
	c.removeBatch(commit.batch)
	for i, op := range ops[:commit.applied] {
		c.learnVersions(op, &result.Results[i])
	}
	for i := commit.applied; i < len(ops); i++ {
		r := &result.Results[i]
		// partial: the code below handles all other operations
		switch ops[i].(type) {
		case *fs.UpdateAtime:
			c.learnAtime(r.Attr)
			continue
		case *fs.Check, *fs.CheckName, *fs.Remap: // the records may still name the old blobs; see LayoutAgeMax
			continue
		}
		for _, a := range attrsOf(r) {
			c.checkOrder(a)
		}
		switch e := ops[i].Effects(); {
		case len(e.Names) > 0 || e.Creates != 0 || r.Attr.IsDir():
			c.follow(ops[i], r)
		case e.Data != 0 || c.changesXattrs(ops[i]):
			c.updateFile(e.Changes[0], ops[i], commit.tx.Blobs, result.Index)
		}
		for _, a := range attrsOf(r) {
			c.learnAttr(*a)
		}
	}
}

func attrsOf(r *fs.Result) [3]*fs.Attr { return [...]*fs.Attr{&r.Attr, &r.Parent, &r.Replaced} }

// checkOrder forgets the records of an inode unless the attributes in a result are their next Version.
// They would lack an earlier change, or have this one already.
func (c *Cache) checkOrder(a *fs.Attr) {
	if old, ok := c.records.Attr(a.Ino); ok && a.Version != old.Version+1 {
		c.forgetRecords(a.Ino)
	}
}

// learnVersions takes in the result of an operation from the journal. The records have it already,
// except for the Versions, which the leader assigns.
func (c *Cache) learnVersions(op fs.Op, r *fs.Result) {
	if op, ok := op.(*fs.Rename); ok && op.Parent != op.NewParent {
		// The result lacks the old directory. Its Version rises with that of the new one.
		if to, ok := c.records.Attr(op.NewParent); !ok {
			c.forgetRecords(op.Parent)
		} else if from, _ := c.records.Attr(op.Parent); r.Parent.Version > to.Version {
			c.learnVersion(op.Parent, from.Version+1)
		}
	}
	for _, a := range attrsOf(r) {
		c.learnVersion(a.Ino, a.Version)
	}
}

func (c *Cache) learnVersion(ino fs.Ino, version uint64) {
	switch a, ok := c.records.Attr(ino); {
	case !ok || version <= a.Version:
	case a.Type == fs.TypeRegular && version > a.Version+1: // the reply to a flush is late
		c.forgetRecords(ino)
	default:
		a.Version = version
		c.records.LearnAttr(&a)
		c.markChanged(ino)
	}
}

// learnAttr takes the leader's attributes after a change that it has decided. Only a flush can have
// operations of the journal behind it. These change no attributes but the link count and the ctime.
// A rename between two names of one file leaves the ctime older than that of the flush.
func (c *Cache) learnAttr(a fs.Attr) {
	if old, ok := c.records.Attr(a.Ino); ok && slices.Contains(c.batches, c.pending[a.Ino]) {
		a.Nlink, a.Ctime = old.Nlink, max(old.Ctime, a.Ctime)
	}
	c.records.LearnAttr(&a)
	c.markChanged(a.Ino) // also without a record, which may be on its way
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

// changesXattrs reports whether an operation may change the extended attributes of a file.
func (c *Cache) changesXattrs(op fs.Op) bool {
	// partial: the other operations change none
	switch op := op.(type) {
	case *fs.Setxattr, *fs.Removexattr:
		return true
	case *fs.Setattr:
		_, err := c.xattr(op.Ino, fs.XattrACLAccess)
		return op.Set&fs.SetMode != 0 && !errors.Is(err, fs.ErrNoXattr)
	}
	return false
}

// updateFile puts the extents or extended attributes that the mount has sent into the records, or removes
// some. It leaves the attributes as they are. The source of a Clone may have changed since, so that is no guide.
func (c *Cache) updateFile(ino fs.Ino, op fs.Op, blobs []fs.BlobInfo, index uint64) {
	before, ok := c.records.Attr(ino)
	if _, isClone := op.(*fs.Clone); isClone || !ok {
		c.records.ForgetLayout(ino)
		return
	}
	switch err := c.records.FollowData(op, blobs, index); {
	case err == nil:
		c.records.LearnAttr(&before)
	case c.changesXattrs(op):
		c.forgetRecords(ino)
	default:
		c.records.ForgetLayout(ino)
	}
}

// follow repeats a decided operation on a directory or its names. If that is not possible it forgets
// the records that the operation has changed.
func (c *Cache) follow(op fs.Op, r *fs.Result) {
	if !c.isStateBefore(op, r) {
		c.forgetChanged(op, r)
		return
	}
	if create, ok := op.(*fs.Create); ok { // so the name was free
		c.records.LearnAbsent(create.Parent, create.Name)
	}
	if _, err := c.records.Apply([]fs.Op{op}); err != nil {
		c.forgetChanged(op, r)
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

// isStateBefore reports whether the records show what the leader had before an operation with a result.
// They may contain the operation already, or later ones.
func (c *Cache) isStateBefore(op fs.Op, r *fs.Result) bool {
	effects := op.Effects()
	if e := c.entries[effects.Creates]; e != nil && e.changed+e.cleared > 0 {
		return false
	}
	meant := [...]fs.Ino{r.Attr.Ino, r.Replaced.Ino} // by the old name, and by the new name of a rename
	for i, n := range effects.Names {
		if dir, ok := c.records.Attr(n.Dir); ok && n.Dir == r.Parent.Ino && r.Parent.Version <= dir.Version {
			return false
		}
		if ino, known := c.records.Name(n.Dir, n.Name); known && !effects.NewNames && ino != meant[i] {
			return false
		}
	}
	return true
}

// LearnRefusal takes in that the leader has refused an operation. The cause may be a transaction of this
// mount whose reply is late, and the caller's next attempt must see it.
func (re Reply) LearnRefusal(op fs.Op, why fs.Code) {
	if why != fs.CodeExist && why != fs.CodeNotExist && why != fs.CodeConflict && (why != fs.CodeStale || !isNameCheck(op)) {
		return
	}
	for _, ino := range append(journal.InosOf(op), op.Effects().Reads...) {
		if re.c.pending[ino] == nil {
			re.c.forgetRecords(ino)
		}
	}
}

// forgetChanged forgets the records that an operation may have changed.
func (c *Cache) forgetChanged(op fs.Op, r *fs.Result) {
	for _, ino := range c.changedBy(op) {
		c.forgetRecords(ino)
	}
	if e := op.Effects(); len(e.Names) == 0 || e.NewNames {
		return
	}
	// The mount may not know what the names meant. The attributes in the result are not enough: a
	// file's record also names its directory, on which awaitsDecision relies.
	for _, ino := range [...]fs.Ino{r.Attr.Ino, r.Replaced.Ino} {
		if c.records.Has(ino) && c.pending[ino] == nil {
			c.forgetRecords(ino)
		}
	}
}

func (c *Cache) forgetRecords(ino fs.Ino) {
	c.records.Forget(ino)
	c.markChanged(ino)
	if e := c.entries[ino]; e != nil {
		e.cleared = c.now
	}
}

// InvalidateChanged is Invalidate for the inodes that operations with an unknown outcome may have
// changed.
func (c *Cache) InvalidateChanged(ops []fs.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidate(c.changedBy(ops...))
}
