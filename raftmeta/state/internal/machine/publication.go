package machine

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// publication is what a transaction has done with uploads that count on the room of a replaced file. See
// DESIGN.md, "Uploads".
type publication struct {
	whole   bool              // quotas check only the sum of the operations
	guarded map[fs.Ino]uint64 // Used before the transaction, of the files that have an fs.Check
	deleted map[fs.Ino]bool   // the replaced files that are in quotaAccounts.leaving
	debtors []*record.Inode   // lasting files that have replaced less than their parts have counted on
}

// beginPublication finds out whether a transaction moves an upload. Such a one begins with its guards.
func (c *change) beginPublication(ops []fs.Op) error {
	if len(ops) == 0 || !c.quotas.on || c.n.Level < record.LevelUploads {
		return nil
	}
	if _, is := ops[0].(*fs.Check); !is {
		return nil
	}
	p := &c.publication
	p.guarded = map[fs.Ino]uint64{}
	for _, op := range ops {
		var i *record.Inode
		var err error
		// partial: an upload is guarded, or is the source of a clone
		switch o := op.(type) {
		case *fs.Check:
			if i, err = c.Inode(o.Ino); i != nil {
				p.guarded[i.Ino] = i.Used
			}
		case *fs.Clone:
			i, err = c.Inode(o.Src)
		}
		if err != nil {
			return err
		}
		p.whole = p.whole || i != nil && (i.Replaces || i.Loan.Bytes > 0)
	}
	return nil
}

// followUpload runs after an operation on a file, and after its charges.
func (c *change) followUpload(op fs.Op, file *record.Inode, replaced fs.Ino) error {
	if !c.quotas.on || c.n.Level < record.LevelUploads {
		return nil
	}
	// partial: the other operations move neither data nor names
	switch o := op.(type) {
	case *fs.Clone:
		src, err := c.Inode(o.Src)
		if src == nil {
			return err
		}
		if file.LentTo == src.Ino {
			file.LentTo, file.Dirty = 0, true
		}
		return c.passLoan(src.Loan, file, file.ParentDir, c.publication.guarded[file.Ino])
	case *fs.Link:
		return c.passLoan(file.Loan, file, o.Parent, 0)
	case *fs.Rename:
		return c.followRename(o, file, replaced)
	}
	return nil
}

func (c *change) followRename(o *fs.Rename, file *record.Inode, replaced fs.Ino) error {
	if replaced == 0 {
		return c.passLoan(file.Loan, file, o.NewParent, 0)
	}
	old, err := c.MustInode(replaced)
	if err != nil {
		return err
	}
	freed := uint64(0)
	switch {
	case o.Flags == fs.RenameExchange:
		err = c.passLoan(old.Loan, old, o.Parent, 0)
	case c.publication.whole && old.Nlink == 0:
		freed, err = old.Used, c.discountDeleted(replaced)
	}
	return cmp.Or(err, c.passLoan(file.Loan, file, o.NewParent, freed))
}

// passLoan is called when data with a loan has reached a file in dir, in place of so many bytes. Within an
// upload the loan follows the data. Elsewhere it ends.
func (c *change) passLoan(loan record.Loan, file *record.Inode, dir fs.Ino, freed uint64) error {
	if loan.Bytes == 0 {
		return nil
	}
	isPart, err := record.Has(c.KV, record.XattrKey(dir, fs.XattrUploadParts))
	if err != nil {
		return err
	}
	file.Dirty = true
	if isPart || file.Nameless {
		if loan.Bytes > file.Loan.Bytes {
			file.Loan = loan
		}
		return nil
	}
	file.Loan = record.Loan{}
	if freed >= min(loan.Bytes, file.Used) {
		return nil
	}
	c.publication.debtors = append(c.publication.debtors, file)
	return c.discountDeleted(loan.From)
}

// discountDeleted leaves a replaced file out of the next check of the limits, if it has no name any more.
func (c *change) discountDeleted(ino fs.Ino) error {
	p, q := &c.publication, &c.quotas
	old, err := c.Inode(ino)
	if old == nil || old.Nlink > 0 || !old.Counted || p.deleted[ino] {
		return err
	}
	if p.deleted == nil {
		p.deleted, q.leaving = map[fs.Ino]bool{}, map[*record.Account]fs.Usage{}
	}
	p.deleted[ino] = true
	return q.eachPayer(old.Charged, func(a *record.Account) error {
		q.leaving[a] = chargeMode{}.apply(q.leaving[a], old.Charged.Usage)
		return nil
	})
}

// checkQuotas is checkLimits that also refuses a debtor for which a quota has no room.
func (c *change) checkQuotas() error {
	p, q := &c.publication, &c.quotas
	for _, file := range p.debtors {
		err := q.eachPayer(file.Charged, func(a *record.Account) error {
			used := q.staying(a).Bytes
			if q.mayOverdraw {
				used -= min(used, overdraftBytes)
			}
			if a.Limits.Exceeds(fs.Usage{}, fs.Usage{Bytes: used}) {
				return record.Refuse(fs.ErrQuota)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	err := q.checkLimits()
	p.debtors, p.deleted, q.leaving = nil, nil, nil
	return err
}
