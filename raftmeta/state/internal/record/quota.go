package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Account is the usage and the limits of a user, a group or a quota tree.
type Account struct {
	Used   fs.Usage
	Limits fs.Limits
	Outer  fs.Ino    // of a tree: the tree that encloses it; 0: none
	Phase  treePhase // of a tree: how far counting it has come
	// of a tree: its quota was removed while the tree could not be dissolved yet
	RemovePending bool
	Policy        fs.Policy // of a tree
	NoQuota       bool      // of a tree: it exists only for its policy
	Extra         fs.Usage  // of a tree: the part of Used that comes from ExtraCharge records

	Key     []byte
	Exists  bool
	Limited bool // had limits when it was read
	Dirty   bool
	Moved   bool     // changed by the current operation
	Before  fs.Usage // usage before the current operation
}

func (a *Account) wire(c *wire.Coder) {
	for _, n := range []*uint64{&a.Used.Bytes, &a.Used.Inodes, &a.Limits.Bytes, &a.Limits.Inodes} {
		c.Uint64(n)
	}
	wire.Uint(c, &a.Outer)
	wire.Uint(c, &a.Phase)
	c.Bool(&a.RemovePending)
	wire.Required(c, 1, &a.Policy, command.WirePolicy)
	wire.Required(c, 2, &a.NoQuota, (*wire.Coder).Bool)
	wire.Required(c, 3, &a.Extra, wireUsage)
}

// Own returns the usage of the inodes that belong to a tree, or to one inside it.
func (a *Account) Own() fs.Usage {
	return fs.Usage{Bytes: a.Used.Bytes - a.Extra.Bytes, Inodes: a.Used.Inodes - a.Extra.Inodes}
}

// State returns the state of a tree's quota, as shown to operators.
func (a *Account) State() string {
	switch {
	case a.RemovePending || a.Phase == TreeRemoving:
		return fs.QuotaLeaving
	case a.Phase == TreeWaiting:
		return fs.QuotaWaiting
	case a.Phase == TreeCounting:
		return fs.QuotaCounting
	}
	return fs.QuotaCounted
}

// treePhase says how far counting a tree has come.
type treePhase uint8

// Phases are stored, so their numbers must not change.
const (
	TreeWaiting  treePhase = iota // nothing is charged to the tree yet
	TreeCounting                  // the scan is charging its inodes to the tree
	TreeCounted
	TreeRemoving // the quota was removed: the scan is moving the inodes to the enclosing tree
)

// groupNumbers is added to a gid in the key of its account. Groups have the same kind of key as users,
// and come after them.
const groupNumbers = 1 << 32

func GroupKey(gid uint32) []byte { return Key1(KeyUser, groupNumbers+uint64(gid)) }

// AccountKey returns the key of the account of a quota.
func AccountKey(id fs.QuotaID) []byte {
	switch {
	case id.Group:
		return Key1(KeyUser, groupNumbers+id.Number)
	case id.User:
		return Key1(KeyUser, id.Number)
	}
	return Key1(KeyTree, id.Number)
}

// UserOrGroup returns the quota whose key has the kind KeyUser and a number.
func UserOrGroup(number uint64) fs.QuotaID {
	if number >= groupNumbers {
		return fs.QuotaID{Group: true, Number: number - groupNumbers}
	}
	return fs.QuotaID{User: true, Number: number}
}

func ReadAccount(r Reader, key []byte) (*Account, error) {
	a := &Account{Key: key}
	var err error
	a.Exists, err = Get(r, key, a)
	a.Limited = a.Limits != fs.Limits{}
	return a, err
}

// Accounting says how far the quota scan has come. The record exists from command.EnableQuotas on;
// without it, nothing is charged.
type Accounting struct {
	// the next inode that may not be charged to its user yet; 0: all are charged
	NextUncounted fs.Ino
	Walking       fs.Ino // the tree that is being counted or dissolved; 0: none
	// the next inode to look at in the final pass: over all inodes when a tree is dissolved, and over
	// those with an ExtraCharge when it is counted
	Sweep   fs.Ino
	Waiting uint64 // trees that wait to be counted or dissolved
	Limited uint64 // accounts that have a limit

	// Groups says that groups have accounts, which they do from the first quota of a group on.
	Groups bool
	// the first inode that is not charged to its group yet, like all later ones; 0: all are charged
	NextUngrouped fs.Ino

	ExtraCharges uint64 // the number of these records

	NextTree fs.Ino // where the search for a waiting tree continues
	// where the search continues for removed trees and stages of the tree that is being dissolved
	NextOrphan fs.Ino
}

// ChargesGroup reports whether the account of an inode's group contains that inode, if it is counted.
func (r *Accounting) ChargesGroup(ino fs.Ino) bool {
	return r.Groups && (r.NextUngrouped == 0 || ino < r.NextUngrouped)
}

// CountsOwners reports whether the quota scan has yet to charge inodes to their users or groups.
func (r *Accounting) CountsOwners() bool { return r.NextUncounted != 0 || r.NextUngrouped != 0 }

func (r *Accounting) wire(c *wire.Coder) {
	wire.Uint(c, &r.NextUncounted)
	wire.Uint(c, &r.Walking)
	wire.Uint(c, &r.Sweep)
	c.Uint64(&r.Waiting)
	c.Uint64(&r.Limited)
	wire.Required(c, 1, &r.Groups, (*wire.Coder).Bool)
	wire.Required(c, 2, &r.NextUngrouped, wire.Uint)
	wire.Required(c, 3, &r.ExtraCharges, wire.Uint)
	wire.Required(c, 4, &r.NextTree, wire.Uint)
	wire.Required(c, 5, &r.NextOrphan, wire.Uint)
}

// ExtraCharge lists the quota trees that pay for a file besides Inode.Tree and the trees around that.
// A file has one if a quota was set between its hard links, or if it is a part of an upload.
type ExtraCharge struct {
	Trees []fs.Ino // sorted, and with those around them. The directories of some may be gone
	Usage fs.Usage // what each of their accounts has for the file
	// Upload is the directory with fs.XattrUploadParts in which the file got its first name, or 0.
	Upload fs.Ino
}

func ExtraChargeKey(ino fs.Ino) []byte { return Key1(KeyExtraCharge, uint64(ino)) }

func (r *ExtraCharge) wire(c *wire.Coder) {
	wire.Slice(c, &r.Trees, wire.Uint[fs.Ino])
	wireCharged(c, &r.Usage)
	wire.Uint(c, &r.Upload)
}

func wireUsage(c *wire.Coder, u *fs.Usage) {
	c.Uint64(&u.Bytes)
	c.Uint64(&u.Inodes)
}

// wireCharged encodes or decodes the usage of at least one inode.
func wireCharged(c *wire.Coder, u *fs.Usage) {
	if wireUsage(c, u); u.Inodes == 0 {
		c.Fail(wire.ErrMalformed)
	}
}

// WalkProgress holds the cookie of the last entry that the scan has processed in a directory.
type WalkProgress struct{ Past fs.Cookie }

func (r *WalkProgress) wire(c *wire.Coder) { wire.Uint(c, &r.Past) }
