package state

import (
	"fmt"

	"dfs/fs"
)

// Accounting reports whether inodes are charged to accounts; see command.EnableQuotas.
func (v View) Accounting() (bool, error) { return has(v.r, []byte(keyAccounting)) }

// QuotaScanning reports whether the quota scan still has work to do; see command.QuotaScan.
func (v View) QuotaScanning() (bool, error) {
	var a accounting
	_, err := get(v.r, []byte(keyAccounting), &a)
	return a.nextUncounted != 0 || a.walking != 0 || a.waiting > 0, err
}

// PayersMayChange reports whether the quota scan is changing who pays for an inode, or for what is
// created in a directory. That is also true for a directory whose own quota waits for the scan.
func (v View) PayersMayChange(ino fs.Ino) (bool, error) {
	var a accounting
	if _, err := get(v.r, []byte(keyAccounting), &a); err != nil || a.nextUncounted != 0 {
		return a.nextUncounted != 0, err
	}
	if a.waiting > 0 {
		if own, err := readAccount(v.r, treeKey(ino)); err != nil || own.exists && own.phase == treeWaiting {
			return err == nil, err
		}
	}
	if a.walking == 0 {
		return false, nil
	}
	return v.Within(ino, a.walking)
}

// HasLimits reports whether any account has a limit.
func (v View) HasLimits() (bool, error) {
	var a accounting
	_, err := get(v.r, []byte(keyAccounting), &a)
	return a.limited > 0, err
}

// Quotas returns at most limit quotas after past. It includes trees that have only a policy, and users
// without limits, only if all is set.
func (v View) Quotas(past fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
	if limit < 1 || limit > fs.QuotasMax {
		return nil, fmt.Errorf("list %d quotas: %w", limit, fs.ErrInvalid)
	}
	var now accounting
	if _, err := get(v.r, []byte(keyAccounting), &now); err != nil {
		return nil, err
	}
	policies, err := v.policies()
	if err != nil {
		return nil, err
	}
	var list []fs.Quota
	from := userKey(0)
	if past.User {
		from = after(key1(keyUser, past.Number))
	} else {
		err := v.accounts(keyTree, after(key1(keyTree, past.Number)), func(number uint64, a *account) bool {
			if !a.noQuota || all {
				list = append(list, fs.Quota{ID: fs.QuotaID{Number: number}, Limits: a.limits, Used: a.used, State: a.state(),
					Policy: a.policy, PolicyPending: !a.policy.IsZero() && policies.scanned < policies.raised})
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
	err = v.accounts(keyUser, from, func(number uint64, a *account) bool {
		list = appendUser(list, number, a, all, &now)
		return len(list) < limit
	})
	return list, err
}

func appendUser(list []fs.Quota, uid uint64, a *account, all bool, now *accounting) []fs.Quota {
	if a.limits == (fs.Limits{}) && !all {
		return list
	}
	q := fs.Quota{ID: fs.QuotaID{User: true, Number: uid}, Limits: a.limits, Used: a.used, State: fs.QuotaCounted}
	if now.nextUncounted != 0 {
		q.State = fs.QuotaCounting
	}
	return append(list, q)
}

// accounts calls fn for the accounts of one kind, starting at key from, until fn returns false.
func (v View) accounts(kind byte, from []byte, fn func(number uint64, a *account) bool) error {
	return scan(v.r, from, prefixEnd([]byte{kind}), func(key, value []byte) (bool, error) {
		var a account
		if err := decode(value, &a); err != nil {
			return false, err
		}
		number, err := keyNumber(key, 1)
		return fn(number, &a), err
	})
}

// state returns the state of a tree's quota, as shown to operators.
func (a *account) state() string {
	switch {
	case a.removePending || a.phase == treeRemoving:
		return fs.QuotaLeaving
	case a.phase == treeWaiting:
		return fs.QuotaWaiting
	case a.phase == treeCounting:
		return fs.QuotaCounting
	}
	return fs.QuotaCounted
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
		if list[n].Path, err = v.Path(ino); err != nil {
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

// Payers returns the accounts with limits that an inode is charged to: its user's, its tree's, and
// those of the enclosing trees.
func (v View) Payers(ino fs.Ino) ([]Payer, error) {
	_, list, err := v.PayersFor(ino, nil)
	return list, err
}

// PayersFor is Payers for something that another user owns, in the same tree. It also returns that
// tree, 0 if there is none. Without uid, it is for the inode itself.
func (v View) PayersFor(ino fs.Ino, uid *uint32) (tree fs.Ino, list []Payer, err error) {
	i, err := v.inode(ino)
	if err != nil {
		return 0, nil, err
	}
	if uid == nil {
		uid = &i.UID
	}
	add := func(id fs.QuotaID, key []byte) (outer fs.Ino, err error) {
		a, err := readAccount(v.r, key)
		if err != nil {
			return 0, err
		}
		if a.limits != (fs.Limits{}) {
			list = append(list, Payer{id, a.limits, a.used})
		}
		return a.outer, nil
	}
	if _, err := add(fs.QuotaID{User: true, Number: uint64(*uid)}, userKey(*uid)); err != nil {
		return 0, nil, err
	}
	for tree = i.tree; tree != 0; {
		if tree, err = add(fs.QuotaID{Number: uint64(tree)}, treeKey(tree)); err != nil {
			return 0, nil, err
		}
	}
	return i.tree, list, nil
}

// Statfs returns the free and total space as seen from an inode: those of the cluster, or of the
// enclosing quota tree with the least space left. Bytes and inodes are looked at separately.
func (v View) Statfs(ino fs.Ino, whole fs.Statfs) (fs.Statfs, error) {
	list, err := v.Payers(ino)
	if err != nil {
		return whole, err
	}
	s := whole
	for n := range list {
		p := &list[n]
		if p.ID.User {
			continue
		}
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
