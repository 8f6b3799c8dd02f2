package machine

import (
	"errors"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// applyTx executes a transaction. If the transaction was decided before, it returns the stored
// result instead.
func applyTx(kv record.KV, c *change, tx *fs.Tx) (Reply, error) {
	session, found, err := c.sessions.findResult(tx.ID, tx.Epoch)
	if err != nil || found != nil {
		return Reply{Tx: found}, err
	}
	if err := session.CheckWritable(); err != nil {
		return Reply{}, err
	}
	if session.Suspended {
		return Reply{}, record.Refuse(fs.ErrUnavailable)
	}
	result := &fs.TxResult{Index: c.index}
	result.Results, result.Failed, err = c.applyOps(session, tx)
	if errors.Is(err, posix.ErrTailInTheWay) { // the transaction stays undecided
		return Reply{Err: fs.CodeBusy}, freeBlockingTail(kv, c.index, fs.Changed(tx.Ops[result.Failed]))
	}
	if refused, ok := errors.AsType[record.Refusal](err); ok {
		result = &fs.TxResult{Err: refused.Sentinel.Code, Failed: result.Failed, Index: c.index}
		// discard what the transaction has changed so far
		if c, err = newChange(kv, c.index); err != nil {
			return Reply{}, err
		}
	}
	if err != nil {
		return Reply{}, err
	}
	if err := c.sessions.storeResult(tx.ID, result); err != nil {
		return Reply{}, err
	}
	return Reply{Tx: result}, c.commit(kv, c.sessions.raiseDone(session, min(tx.Done, tx.ID.Seq)))
}

// applyAbort aborts a transaction, unless it is already decided.
func applyAbort(kv record.KV, c *change, m *command.Abort) (Reply, error) {
	session, found, err := c.sessions.findResult(m.Tx, m.Epoch)
	if err != nil || found != nil {
		return Reply{Tx: found}, err
	}
	if err := session.CheckWritable(); err != nil { // a read-only session has no transactions
		return Reply{}, err
	}
	result := &fs.TxResult{Err: fs.CodeAborted, Index: c.index}
	return Reply{Tx: result}, c.commit(kv, c.sessions.storeResult(m.Tx, result))
}

// applyOps registers the blobs and executes the operations in order. If an operation is refused, it
// returns the operation's index. The index is len(tx.Ops) if the transaction was refused for
// another reason.
func (c *change) applyOps(s *record.SessionRecord, tx *fs.Tx) ([]fs.Result, int, error) {
	none := len(tx.Ops)
	if none > fs.TxOpsMax {
		return nil, none, record.Refuse(fs.ErrTooLarge)
	}
	for i := range tx.Blobs {
		if err := c.blobs.register(tx, &tx.Blobs[i]); err != nil {
			return nil, none, err
		}
	}
	if c.n.Level >= record.LevelBoundedDepth {
		c.AncestorsLeft = &c.ancestorsLeft
	}
	if err := c.beginPublication(tx.Ops); err != nil {
		return nil, none, err
	}
	results := make([]fs.Result, 0, none)
	for n, op := range tx.Ops {
		if err := c.checkScope(s, op); err != nil {
			return nil, n, err
		}
		if host := s.Mount.Host; c.n.Level >= record.LevelActors {
			c.trash.deleter = fs.Deleter{Actor: tx.Actors.Of(n).Under(s.Squash), Host: host[:min(len(host), fs.ActorNameMax)]}
		}
		touched, err := c.applyOp(s, op)
		if err == nil {
			err = c.KillForeignSetID(s.Squash, op)
		}
		if err == nil {
			err = c.quotas.chargeTouched()
		}
		if err == nil {
			err = c.followUpload(op, touched.Inode, touched.Result().Replaced.Ino)
		}
		if err == nil && !c.isCheckedWithNext(tx.Ops[n:]) {
			err = c.checkQuotas()
		}
		if err != nil {
			return nil, n, err
		}
		c.bumpVersions()
		results = append(results, s.HideParents(touched.Result()))
	}
	return results, 0, nil
}

func (c *change) applyOp(s *record.SessionRecord, op fs.Op) (posix.OpResult, error) {
	// partial: the other operations need only the records of the tree
	switch o := op.(type) {
	case *fs.UpdateAtime:
		return c.access(s, o)
	case *fs.Remap:
		return c.remap(o)
	case *fs.Check:
		if o.Version == fs.VersionWithoutQuota && c.n.Level >= record.LevelQuotaChecks {
			return posix.OpResult{}, c.quotas.checkNoTree(o.Ino)
		}
	case *fs.Announce:
		return c.announce(o)
	case *fs.Promise:
		return c.promise(o)
	case *fs.KeepContent:
		return posix.OpResult{}, c.keepContent(s, o)
	case *fs.HoldSnapshot:
		return c.holdSnapshot(o)
	case *fs.Create:
		if c.createsStage(o) {
			return c.createStage(o)
		}
	case *fs.EmptyTrash:
		return c.trash.emptyTrash(o)
	case *fs.RemoveTree:
		return c.trash.removeTree(o)
	case *fs.Setxattr:
		if o.Name == fs.XattrEmptyTrash { // a refusal of the operation drops this, too
			if err := c.trash.startEmptying(o.Ino, 0); err != nil {
				return posix.OpResult{}, err
			}
		}
	case *fs.Clone:
		if s, _ := o.Src.Snapshot(); s != 0 {
			return c.cloneFromSnapshot(o)
		}
	}
	home := fs.Ino(0)
	if s.Bound() {
		home = s.Root
	}
	if o, is := op.(*fs.Create); is && o.Near != 0 {
		near, err := c.Inode(o.Near)
		if err != nil {
			return posix.OpResult{}, err
		}
		// The directory of a file without a name protects it from other users, and its quota pays.
		if s.Squash.On() || c.n.Level >= record.LevelNamelessCharges && near != nil && near.Tree != 0 {
			home = o.Near
		}
	}
	return c.Namespace.Apply(op, home)
}

// checkNoTree refuses a directory that has a quota or policy.
func (c *quotaAccounts) checkNoTree(dir fs.Ino) error {
	a, err := c.account(record.TreeKey(dir))
	if err == nil && a.Exists {
		return record.Refuse(fs.ErrBusy)
	}
	return err
}

// access records the atime of a read; see fs.UpdateAtime. The inode keeps its Version, because its
// cached attributes and pages stay valid elsewhere.
func (c *change) access(s *record.SessionRecord, o *fs.UpdateAtime) (posix.OpResult, error) {
	if s.Bound() {
		in, err := c.reaches(s, o.Ino)
		if err != nil || !in {
			return posix.OpResult{}, err
		}
	}
	i, err := c.Inode(o.Ino)
	if err != nil || i == nil {
		return posix.OpResult{}, err
	}
	if reads, err := c.Squashed(s.Squash).MayUse(&i.Attr, posix.PermRead); err != nil || !reads {
		return posix.OpResult{}, err
	}
	f, err := c.Flags(i)
	if err != nil {
		return posix.OpResult{}, err
	}
	if i.Atime == o.Seen && f&fs.NoAtime == 0 {
		i.Atime = o.Time
		i.Dirty = true
	}
	return posix.OpResult{Inode: i}, nil
}

// cloneFromSnapshot is clone for a source in a snapshot. It brings back a deleted file without a copy of
// its data.
func (c *change) cloneFromSnapshot(o *fs.Clone) (posix.OpResult, error) {
	s, ino := o.Src.Snapshot()
	past, err := c.openSnapshot(s)
	if errors.Is(err, fs.ErrNotExist) {
		return posix.OpResult{}, record.Refuse(fs.ErrNotExist)
	}
	if err != nil {
		return posix.OpResult{}, err
	}
	src, err := record.ReadInode(past, ino)
	if s == fs.Trash && src != nil { // if it is no Kept inode, this transaction may have changed it
		var present *record.Inode
		if present, err = c.Inode(ino); present != nil {
			src = present
		}
	}
	if err != nil {
		return posix.OpResult{}, err
	}
	if src == nil {
		return posix.OpResult{}, record.Refuse(fs.ErrNotExist)
	}
	if err := record.CheckRegular(src); err != nil {
		return posix.OpResult{}, err
	}
	if c.n.Level >= record.LevelBoundedSearches {
		defer c.search.beginClone(min(o.Len, src.Size))()
	}
	return c.CloneFrom(past, src, o)
}
