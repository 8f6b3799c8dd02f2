package cache

import (
	"errors"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/reservation"
	"dfs/raftmeta/state"
)

// Obstacle is the reason why the mount cannot apply operations itself. At most one field is set.
// The zero value means that the leader must decide them.
type Obstacle struct {
	Lease    fs.Ino       // an inode without an exclusive lease
	Record   fs.Ino       // an inode whose records this mount does not have
	Name     journal.Name // a name that this mount does not know
	Space    *fs.Addition // what no reservation covers
	Decision fs.Ino       // an inode about which the leader is deciding another operation
}

// Apply applies operations to the records, by the rules of package raftmeta/state, and adds them to
// the batch that open returns. open must not call the cache. reserved pays for what they add; it is
// nil if the cluster has no limits. The batch gets no fs.CheckName, and the results have none for it.
//
// The error is the refusal that the leader would give. After an error or an obstacle nothing was
// applied, and open was not called.
func (c *Cache) Apply(ops []fs.Op, reserved *reservation.Table, open func() *journal.Batch) ([]fs.Result, *Obstacle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ops, obstacle, err := c.checkNames(ops)
	if obstacle != nil || err != nil {
		return nil, obstacle, err
	}
	inos, obstacle := c.needs(ops)
	if obstacle != nil && obstacle.Lease != 0 && slices.ContainsFunc(journal.InosOf(ops...), c.isKept) {
		// The request for that lease could wait for another mount's transaction, which waits for the kept one.
		return nil, &Obstacle{}, nil
	}
	if obstacle != nil {
		return nil, obstacle, nil
	}
	if slices.ContainsFunc(ops, c.needsLeader) || slices.ContainsFunc(ops, fs.MaySwitchTrashOn) ||
		slices.ContainsFunc(ops, c.records.MayClose) || // other mounts must commit their work below first
		slices.ContainsFunc(inos, c.isUnnamed) { // no lease keeps the leader from deleting it, once it is closed
		return nil, &Obstacle{}, nil
	}
	if err := c.records.Permit(c.squash, ops); errors.Is(err, state.ErrUnknown) || errors.Is(err, state.ErrBroken) {
		return nil, &Obstacle{}, nil
	} else if err != nil {
		return nil, nil, err
	}
	if reserved != nil {
		if ask, paid := reserved.Pay(ops, c.records.Attr); !paid {
			return nil, &Obstacle{Space: ask}, nil
		}
	}
	results, err := c.records.Apply(ops)
	if errors.Is(err, state.ErrUnknown) || errors.Is(err, state.ErrBroken) {
		return nil, &Obstacle{}, nil
	}
	if err == nil {
		c.addToBatch(open(), ops, results, inos)
	}
	c.evict()
	return results, nil, err
}

// SetSquash makes Apply refuse what the cluster would refuse to a session with s.
func (c *Cache) SetSquash(s fs.Squash) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.squash = s
}

// checkNames evaluates the operations of type fs.CheckName, which come first, and returns the others.
// The exclusive leases keep the names as they are until the batch is committed.
func (c *Cache) checkNames(ops []fs.Op) (rest []fs.Op, _ *Obstacle, _ error) {
	for len(ops) > 0 && isNameCheck(ops[0]) {
		check := ops[0].(*fs.CheckName)
		if obstacle := c.missing(check.Parent); obstacle != nil {
			return nil, obstacle, nil
		}
		ino, known := c.records.Name(check.Parent, check.Name)
		if !known {
			return nil, &Obstacle{Name: fs.Name{Dir: check.Parent, Name: check.Name}}, nil
		}
		if ino != check.Ino {
			return nil, nil, fs.ErrStale
		}
		ops = ops[1:]
	}
	return ops, nil, nil
}

func isNameCheck(op fs.Op) bool {
	_, is := op.(*fs.CheckName)
	return is
}

// needs returns the existing inodes that operations change, or what the mount lacks for that.
func (c *Cache) needs(ops []fs.Op) ([]fs.Ino, *Obstacle) {
	inos := journal.InosOf(ops...) // among them are the directories of all names
	for _, ino := range inos {
		if obstacle := c.missing(ino); obstacle != nil {
			return nil, obstacle
		}
	}
	for _, op := range ops {
		for _, n := range journal.NamesOf(op) {
			ino, ok := c.records.Name(n.Dir, n.Name)
			if !ok {
				return nil, &Obstacle{Name: n}
			}
			if _, creates := op.(*fs.Create); !creates && ino != 0 {
				if obstacle := c.missing(ino); obstacle != nil {
					return nil, obstacle
				}
				inos = append(inos, ino)
			}
		}
	}
	return inos, nil
}

// missing returns what this mount lacks for a change of an inode, or nil.
func (c *Cache) missing(ino fs.Ino) *Obstacle {
	if c.awaitsDecision(ino) && c.isExclusive(ino) {
		return &Obstacle{Decision: ino}
	}
	if c.isLeaving(ino) || !c.isExclusive(ino) || c.usable(ino) == nil {
		return &Obstacle{Lease: ino}
	}
	if !c.records.Has(ino) {
		return &Obstacle{Record: ino}
	}
	return nil
}

// needsLeader reports whether the leader must decide an operation, although the mount has its
// records.
func (c *Cache) needsLeader(op fs.Op) bool {
	// With a change of data, the leader removes the capabilities that the file had before the transaction.
	// So no change of capabilities may share a transaction with data. Flags depend on the feature level,
	// which only the leader knows. A pin in the journal could reach the leader after its unpin.
	//
	// partial: the other operations change no extended attribute, and pin nothing
	switch op := op.(type) {
	case *fs.Create:
		return op.Pin
	case *fs.Setxattr:
		return op.Name == fs.CapabilityXattr || op.Flags == fs.XattrSetFlags
	case *fs.Removexattr:
		return op.Name == fs.CapabilityXattr && c.mayHaveCapabilities(op.Ino)
	}
	ino := fs.Changed(op)
	return ino != 0 && c.mayHaveCapabilities(ino)
}

func (c *Cache) mayHaveCapabilities(ino fs.Ino) bool {
	_, err := c.xattr(ino, fs.CapabilityXattr)
	return !errors.Is(err, fs.ErrNoXattr)
}

// addToBatch records operations that have been applied, and that have changed inos.
func (c *Cache) addToBatch(b *journal.Batch, ops []fs.Op, results []fs.Result, inos []fs.Ino) {
	if !slices.Contains(c.batches, b) {
		c.batches = append(c.batches, b)
	}
	for i, op := range ops {
		b.Add(op, &results[i])
		if create, ok := op.(*fs.Create); ok {
			if c.holder.Create(create.Ino); !c.holder.IsAttached() && c.unlisted == nil {
				c.unlisted = make(chan struct{})
			}
			c.addEntry(create.Ino)
			inos = append(inos, create.Ino)
		}
	}
	for _, ino := range inos {
		c.noteChanging(ino)
		c.contention.Changed(ino)
		if c.markChanged(ino); c.pending[ino] != b {
			c.pending[ino] = b
			b.Inos = append(b.Inos, ino)
		}
	}
}

// EndBatch is called when a batch is committed or lost.
func (c *Cache) EndBatch(b *journal.Batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeBatch(b)
	for _, ino := range b.Inos {
		if c.pending[ino] == b {
			delete(c.pending, ino)
			c.markChanged(ino) // replies to calls from before the commit may be older
		}
	}
}

func (c *Cache) removeBatch(b *journal.Batch) {
	c.batches = slices.DeleteFunc(c.batches, func(other *journal.Batch) bool { return other == b })
}
