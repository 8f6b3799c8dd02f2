package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Accounting reports whether inodes are charged to accounts; see command.EnableQuotas.
func (v clusterView) Accounting() (bool, error) { return record.Has(v.r, []byte(record.KeyAccounting)) }

// QuotaScanning reports whether the quota scan still has work to do; see command.QuotaScan.
func (v clusterView) QuotaScanning() (bool, error) {
	var a record.Accounting
	_, err := record.Get(v.r, []byte(record.KeyAccounting), &a)
	return a.CountsOwners() || a.Walking != 0 || a.Waiting > 0, err
}

// PayersMayChange reports whether the quota scan is changing who pays for an inode, or for what is
// created in a directory. That is also true for a directory whose own quota waits for the scan.
func (v View) PayersMayChange(ino fs.Ino) (bool, error) {
	var a record.Accounting
	if _, err := record.Get(v.r, []byte(record.KeyAccounting), &a); err != nil || a.CountsOwners() {
		return a.CountsOwners(), err
	}
	if a.Waiting > 0 {
		if own, err := record.ReadAccount(v.r, record.TreeKey(ino)); err != nil || own.Exists && own.Phase == record.TreeWaiting {
			return err == nil, err
		}
	}
	if a.Walking == 0 {
		return false, nil
	}
	return v.Within(ino, a.Walking)
}

// HasNameElsewhere reports whether a file may have a name outside of the tree that it is charged to,
// because a quota was set between its hard links. The next link or rename may then change its tree.
func (v View) HasNameElsewhere(ino fs.Ino) (bool, error) {
	const dirsMax = 16 // that are looked at
	if extra, err := record.Has(v.r, record.ExtraChargeKey(ino)); extra || err != nil {
		return extra, err
	}
	i, err := v.inode(ino)
	if err != nil || i.IsDir() || i.Nlink == 0 || !i.Counted {
		return false, err
	}
	dirs := []fs.Ino{i.ParentDir}
	if i.Nlink > 1 {
		if dirs, err = record.ReadParents(v.r, ino, dirsMax); err != nil {
			return false, err
		}
	}
	for _, parent := range dirs {
		if dir, err := record.ReadInode(v.r, parent); err != nil || dir == nil || dir.Tree != i.Tree {
			return err == nil, err
		}
	}
	return len(dirs) == dirsMax, nil
}

// HasLimits reports whether any account has a limit.
func (v clusterView) HasLimits() (bool, error) {
	var a record.Accounting
	_, err := record.Get(v.r, []byte(record.KeyAccounting), &a)
	return a.Limited > 0, err
}

// HasBorders reports whether a directory other than the root has a quota or policy, or is still losing one.
// The edge of a tree's scan is a border, too.
func (v View) HasBorders() (found bool, err error) {
	var a record.Accounting
	if _, err := record.Get(v.r, []byte(record.KeyAccounting), &a); err != nil || a.Walking != 0 || a.Waiting > 0 {
		return err == nil, err
	}

	err = v.accounts(record.KeyTree, record.TreeKey(fs.RootIno+1), func(uint64, *record.Account) bool {
		found = true
		return false
	})
	return found, err
}

// Quotas returns at most limit quotas after past. It includes trees that have only a policy, and users
// and groups without limits, only if all is set.
func (v View) Quotas(past fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
	if limit < 1 || limit > fs.QuotasMax {
		return nil, fmt.Errorf("list %d quotas: %w", limit, fs.ErrInvalid)
	}
	var now record.Accounting
	if _, err := record.Get(v.r, []byte(record.KeyAccounting), &now); err != nil {
		return nil, err
	}
	policies, err := v.policies()
	if err != nil {
		return nil, err
	}
	var list []fs.Quota
	from := record.UserKey(0)
	if first := record.After(record.AccountKey(past)); !past.IsTree() {
		from = first
	} else {
		err := v.accounts(record.KeyTree, first, func(number uint64, a *record.Account) bool {
			if !a.NoQuota || all {
				list = append(list, fs.Quota{ID: fs.QuotaID{Number: number}, Limits: a.Limits, Used: a.Used, State: a.State(),
					Policy: a.Policy, PolicyPending: !a.Policy.IsZero() && policies.Scanned < policies.Raised})
			}
			return len(list) < limit
		})
		if err == nil {
			err = v.locate(list)
		}
		if err != nil || len(list) == limit {
			return list, err
		}
	}
	err = v.accounts(record.KeyUser, from, func(number uint64, a *record.Account) bool {
		list = appendOwner(list, record.UserOrGroup(number), a, all, &now)
		return len(list) < limit
	})
	return list, err
}

func appendOwner(list []fs.Quota, id fs.QuotaID, a *record.Account, all bool, now *record.Accounting) []fs.Quota {
	if a.Limits == (fs.Limits{}) && !all {
		return list
	}
	q := fs.Quota{ID: id, Limits: a.Limits, Used: a.Used, State: fs.QuotaCounted}
	if now.NextUncounted != 0 || id.Group && now.NextUngrouped != 0 {
		q.State = fs.QuotaCounting
	}
	return append(list, q)
}

// accounts calls fn for the accounts of one kind, starting at key from, until fn returns false.
func (v View) accounts(kind byte, from []byte, fn func(number uint64, a *record.Account) bool) error {
	return record.Scan(v.r, from, record.PrefixEnd([]byte{kind}), func(key, value []byte) (bool, error) {
		var a record.Account
		if err := record.Decode(value, &a); err != nil {
			return false, err
		}
		number, err := record.KeyNumber(key, 1)
		return fn(number, &a), err
	})
}

// locate fills in the paths of trees. A removed directory that is still open has no path.
func (v View) locate(list []fs.Quota) error {
	for n := range list {
		ino := fs.Ino(list[n].ID.Number)
		i, err := v.inode(ino)
		if err != nil {
			return err
		}
		if i.Nlink == 0 {
			continue
		}
		if list[n].Path, err = v.Path(ino); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Payer is an account with a limit that is charged for a file.
type Payer struct {
	ID     fs.QuotaID
	Limits fs.Limits
	Used   fs.Usage
}

// Left returns how many bytes may still be added. It is meaningful only if Limits.Bytes is set.
func (p *Payer) Left() uint64 { return p.Limits.Bytes - min(p.Used.Bytes, p.Limits.Bytes) }

// Payers returns the accounts with limits that an inode is charged to: its user's, its group's, its
// tree's, those of the enclosing trees, and those of its extra charge.
func (v View) Payers(ino fs.Ino) ([]Payer, error) {
	_, list, err := v.PayersFor(ino, nil)
	return list, err
}

// PayersFor is Payers for something that another user owns, in the same tree. It also returns that
// tree, 0 if there is none. Without uid, it is for the inode itself.
func (v View) PayersFor(ino fs.Ino, uid *uint32) (tree fs.Ino, list []Payer, err error) {
	return v.PayersOfAddition(&fs.Addition{Ino: ino, UID: uid})
}

// PayersOfAddition is PayersFor for something that may also have another group.
func (v View) PayersOfAddition(of *fs.Addition) (tree fs.Ino, list []Payer, err error) {
	i, err := v.inode(of.Ino)
	if err != nil {
		return 0, nil, err
	}
	add := func(id fs.QuotaID) (outer fs.Ino, err error) {
		a, err := record.ReadAccount(v.r, record.AccountKey(id))
		if err != nil {
			return 0, err
		}
		if a.Limits != (fs.Limits{}) {
			list = append(list, Payer{id, a.Limits, a.Used})
		}
		return a.Outer, nil
	}
	uid, gid := *cmp.Or(of.UID, &i.UID), *cmp.Or(of.GID, &i.GID)
	for _, id := range [...]fs.QuotaID{{User: true, Number: uint64(uid)}, {Group: true, Number: uint64(gid)}} {
		if _, err := add(id); err != nil {
			return 0, nil, err
		}
	}
	for tree = i.Tree; tree != 0; {
		if tree, err = add(fs.QuotaID{Number: uint64(tree)}); err != nil {
			return 0, nil, err
		}
	}
	var extra record.ExtraCharge
	_, err = record.Get(v.r, record.ExtraChargeKey(of.Ino), &extra)
	for n := 0; n < len(extra.Trees) && err == nil; n++ {
		_, err = add(fs.QuotaID{Number: uint64(extra.Trees[n])})
	}
	return i.Tree, list, err
}

// Prepaid returns by how many bytes a file can grow before its quotas count more; see fs.Announce and
// fs.Promise. whole says that this is all that an upload still lacks.
func (v View) Prepaid(ino fs.Ino) (bytes uint64, whole bool, _ error) {
	i, err := v.inode(ino)
	if err != nil {
		return 0, false, err
	}
	if i.Size < i.Upload.Length {
		return i.Upload.Length - i.Size, true, nil
	}
	return max(i.Upload.Credit, i.Promised, i.Used) - i.Used, false, nil
}

// GrowthBy returns for how many bytes more a file counts after an operation.
func (v View) GrowthBy(o *fs.Promise) (uint64, error) {
	i, err := v.inode(o.Ino)
	if err != nil {
		return 0, err
	}
	return i.GrowthBy(o), nil
}

// Credit returns the bytes that an upload need not pay if it replaces a file; see fs.Announce.
func (v View) Credit(upload, replaces fs.Ino) (uint64, error) {
	old, err := v.inode(replaces)
	if err != nil || old.Nlink == 0 {
		return 0, err
	}
	return old.CreditFor(upload, func(ino fs.Ino) (*record.Inode, error) { return record.ReadInode(v.r, ino) })
}

// treesAround returns a tree and all trees that enclose it.
func (v View) treesAround(tree fs.Ino) (list []fs.Ino, _ error) {
	for tree != 0 {
		a, err := record.ReadAccount(v.r, record.TreeKey(tree))
		if err != nil {
			return nil, err
		}
		list, tree = append(list, tree), a.Outer
	}
	return list, nil
}

// FilePolicy returns the policy that a new blob gets from a file: the zero Policy if the file is gone.
func (v View) FilePolicy(ino fs.Ino) (fs.Policy, error) {
	i, err := record.ReadInode(v.r, ino)
	if err != nil || i == nil {
		return fs.Policy{}, err
	}
	return record.InheritedPolicy(v.r, i)
}

// Statfs returns the free and total space as seen from an inode: those of the cluster, or of the
// enclosing quota tree with the least space left. Bytes and inodes are looked at separately.
func (v View) Statfs(ino fs.Ino, whole fs.Statfs) (fs.Statfs, error) {
	return v.StatfsReaped(ino, whole, func(fs.Ino) bool { return true })
}

// StatfsReaped is Statfs for the time when the orphans that are not open have been reaped.
func (v View) StatfsReaped(ino fs.Ino, whole fs.Statfs, isOpen func(fs.Ino) bool) (fs.Statfs, error) {
	list, err := v.Payers(ino)
	list = slices.DeleteFunc(list, func(p Payer) bool { return !p.ID.IsTree() })
	if err != nil || len(list) == 0 {
		return whole, err
	}
	closed, err := v.closedUsage(isOpen)
	if err != nil {
		return whole, err
	}
	s := whole
	for n := range list {
		p := &list[n]
		gone := closed[fs.Ino(p.ID.Number)]
		p.Used = fs.Usage{Bytes: subtract(p.Used.Bytes, gone.Bytes), Inodes: subtract(p.Used.Inodes, gone.Inodes)}
		if p.Limits.Bytes > 0 && (p.Left() < s.FreeBytes || s.TotalBytes == whole.TotalBytes) {
			s.FreeBytes = min(p.Left(), whole.FreeBytes)
			s.TotalBytes = min(p.Limits.Bytes, p.Used.Bytes+s.FreeBytes)
		}
		if left := s.InodesLimit - min(s.Inodes, s.InodesLimit); p.Limits.Inodes > 0 &&
			(s.InodesLimit == 0 || p.Limits.Inodes-min(p.Used.Inodes, p.Limits.Inodes) < left) {
			s.Inodes, s.InodesLimit = p.Used.Inodes, p.Limits.Inodes
		}
	}
	return s, nil
}

// HoldsNothing reports whether a directory has neither entries, nor files without a name that are
// still in use.
func (v View) HoldsNothing(dir fs.Ino) (bool, error) {
	d, err := v.dir(dir)
	return err == nil && d.Entries == 0 && d.OrphanCount == 0, err
}
