package machine

import (
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Quota accounting: what each user, group and quota tree has used. See DESIGN.md, "Quotas".

// quotaAccounts holds the accounting record and the accounts that a change has read.
type quotaAccounts struct {
	*env
	record.Accounting
	on     bool
	dirty  bool // accounting has to be stored
	loaded map[string]*record.Account
	order  []*record.Account // the same accounts, in the order of loading
	moved  []*record.Account // accounts that the current operation changed

	mayOverdraw   bool   // see command.Tx.Acknowledged
	replacedBytes uint64 // by which the current operation may exceed a limit; see fs.Announce.Part

	leaving map[*record.Account]fs.Usage // of deleted files whose place an upload takes
}

// Changes that a mount has acknowledged may exceed a limit by what one mount holds in memory. The
// bound also holds for a client that lies.
const (
	overdraftBytes  = 64 << 20
	overdraftInodes = 8192
)

// isWithinOverdraft reports whether an account is within its limits plus the overdraft.
func isWithinOverdraft(a *record.Account) bool {
	less := func(u fs.Usage) fs.Usage {
		return fs.Usage{Bytes: u.Bytes - min(u.Bytes, overdraftBytes), Inodes: u.Inodes - min(u.Inodes, overdraftInodes)}
	}
	return !a.Limits.Exceeds(less(a.Before), less(a.Used))
}

func (c *quotaAccounts) addWaiting(trees int) {
	c.Waiting, c.dirty = c.Waiting+uint64(trees), true
	if c.Waiting == 0 {
		c.NextTree = 0
	}
}

// account returns the change's only copy of an account, an empty one if none is stored.
func (c *quotaAccounts) account(key []byte) (*record.Account, error) {
	if a := c.loaded[string(key)]; a != nil {
		return a, nil
	}
	a, err := record.ReadAccount(c.KV, key)
	if err != nil {
		return nil, err
	}
	if c.loaded == nil {
		c.loaded = make(map[string]*record.Account)
	}
	c.loaded[string(key)] = a
	c.order = append(c.order, a)
	return a, nil
}

// treeAccount returns the account of a tree that another record refers to.
func (c *quotaAccounts) treeAccount(root fs.Ino) (*record.Account, error) {
	a, err := c.account(record.TreeKey(root))
	if err == nil && !a.Exists {
		err = record.Corrupt("tree %d has no account, but another record refers to it", root)
	}
	return a, err
}

// eachOuterTree calls fn for the account of a tree and for those of all trees that enclose it.
func (c *quotaAccounts) eachOuterTree(root fs.Ino, fn func(*record.Account) error) error {
	for steps := 0; root != 0; steps++ {
		a, err := c.treeAccount(root)
		if err == nil && steps > record.AncestorsMax {
			err = record.Corrupt("the trees that enclose tree %d form a loop", root)
		}
		if err == nil {
			err = fn(a)
		}
		if err != nil {
			return err
		}
		root = a.Outer
	}
	return nil
}

// eachPayer calls fn for the accounts that addCharge changes.
func (c *quotaAccounts) eachPayer(b record.Charge, fn func(*record.Account) error) error {
	keys := [][]byte{record.UserKey(b.UID)}
	if c.ChargesGroup(b.Ino) {
		keys = append(keys, record.GroupKey(b.GID))
	}
	for _, key := range keys {
		a, err := c.account(key)
		if err == nil {
			err = fn(a)
		}
		if err != nil {
			return err
		}
	}
	return c.eachOuterTree(b.Tree, fn)
}

// staying returns the usage without what is leaving. Beyond twice the limit all bytes count, because
// programs may keep any number of replaced files open.
func (c *quotaAccounts) staying(a *record.Account) fs.Usage {
	leaving := c.leaving[a]
	if a.Used.Bytes/2 > a.Limits.Bytes {
		leaving.Bytes = 0
	}
	return chargeMode{refund: true}.apply(a.Used, leaving)
}

type chargeMode struct {
	refund bool // subtract the usage instead of adding it
	// the usage existed before the current operation, so it does not count against the limits
	ignoreLimits bool
}

// addCharge charges the user, the group and the trees that pay for an inode.
func (c *quotaAccounts) addCharge(b record.Charge, how chargeMode) error {
	if b.Usage == (fs.Usage{}) {
		return nil
	}
	err := c.addOwnerUsage(record.UserKey(b.UID), b.Usage, how)
	if err == nil && c.ChargesGroup(b.Ino) {
		err = c.addOwnerUsage(record.GroupKey(b.GID), b.Usage, how)
	}
	if err != nil {
		return err
	}
	return c.addTreeUsage(b.Tree, b.Usage, how)
}

// addOwnerUsage changes the account of a user or a group, and creates it if necessary.
func (c *quotaAccounts) addOwnerUsage(key []byte, u fs.Usage, how chargeMode) error {
	a, err := c.account(key)
	if err != nil {
		return err
	}
	a.Exists = true
	return c.addUsage(a, u, how)
}

// chargeGroup adds an inode that is older than the accounts of groups to that of its group.
func (c *quotaAccounts) chargeGroup(i *record.Inode) error {
	return c.addOwnerUsage(record.GroupKey(i.Charged.GID), i.Charged.Usage, chargeMode{ignoreLimits: true})
}

func (c *quotaAccounts) addTreeUsage(root fs.Ino, u fs.Usage, how chargeMode) error {
	return c.eachOuterTree(root, func(a *record.Account) error { return c.addUsage(a, u, how) })
}

func (c *quotaAccounts) addUsage(a *record.Account, u fs.Usage, how chargeMode) error {
	if !a.Moved {
		a.Moved, a.Before = true, a.Used
		c.moved = append(c.moved, a)
	}
	a.Dirty = true
	if how.refund && (a.Used.Bytes < u.Bytes || a.Used.Inodes < u.Inodes) {
		return record.Corrupt("account %q has used %+v, which is less than the refund %+v", a.Key, a.Used, u)
	}
	a.Used = how.apply(a.Used, u)
	if how.ignoreLimits {
		a.Before = how.apply(a.Before, u)
	}
	return nil
}

// apply returns the usage from after u was added or, for a refund, subtracted.
func (b chargeMode) apply(from, u fs.Usage) fs.Usage {
	if b.refund {
		return fs.Usage{Bytes: from.Bytes - u.Bytes, Inodes: from.Inodes - u.Inodes}
	}
	return fs.Usage{Bytes: from.Bytes + u.Bytes, Inodes: from.Inodes + u.Inodes}
}

// chargeExisting charges an inode that is older than the accounts, with its usage before the
// current operation.
func (c *quotaAccounts) chargeExisting(i *record.Inode) error {
	if i.Counted {
		return nil
	}
	i.Counted, i.Dirty = true, true
	return c.addCharge(i.Charged, chargeMode{ignoreLimits: true})
}

// updateCharge replaces the charge of an inode by the one for its present state.
func (c *quotaAccounts) updateCharge(i *record.Inode, how chargeMode) error {
	if err := c.chargeExisting(i); err != nil {
		return err
	}
	current := i.CurrentCharge()
	if current == i.Charged {
		return nil
	}
	if err := c.addCharge(i.Charged, chargeMode{refund: true, ignoreLimits: how.ignoreLimits}); err != nil {
		return err
	}
	i.Charged = current
	return c.addCharge(current, how)
}

// chargeTouched updates the charges of all inodes that the current operation changed.
func (c *quotaAccounts) chargeTouched() error {
	if !c.on {
		return nil
	}
	for _, i := range c.Touched {
		if err := c.updateCharge(i, chargeMode{}); err != nil {
			return err
		}
		if err := c.updateExtra(i); err != nil {
			return err
		}
	}
	return nil
}

// checkLimits ends the accounting of an operation. It refuses the operation with ErrQuota if it
// raised a usage above a limit.
func (c *quotaAccounts) checkLimits() error {
	var err error
	for _, a := range c.moved {
		limits := a.Limits
		limits.Bytes += min(c.replacedBytes, limits.Bytes, math.MaxUint64-limits.Bytes)
		if limits.Exceeds(a.Before, c.staying(a)) && !(c.mayOverdraw && isWithinOverdraft(a)) {
			err = record.Refuse(fs.ErrQuota)
		}
		a.Moved = false
	}
	c.moved, c.replacedBytes = c.moved[:0], 0
	return err
}

// storeAccounts stores the changed accounts. A user or group without usage and limits gets no record.
func (c *quotaAccounts) storeAccounts() error {
	for _, a := range c.order {
		if !a.Dirty {
			continue
		}
		switch limited := a.Exists && a.Limits != (fs.Limits{}); {
		case limited && !a.Limited:
			c.Limited++
			c.dirty = true
		case !limited && a.Limited:
			c.Limited--
			c.dirty = true
		}
		empty := a.Key[0] == record.KeyUser && a.Used == (fs.Usage{}) && a.Limits == (fs.Limits{})
		var err error
		if empty || !a.Exists {
			err = c.KV.Delete(a.Key)
		} else {
			err = c.Put(a.Key, a)
		}
		if err != nil {
			return err
		}
	}
	if c.dirty {
		return c.Put([]byte(record.KeyAccounting), &c.Accounting)
	}
	return nil
}
