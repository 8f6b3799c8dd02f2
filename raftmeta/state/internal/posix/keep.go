package posix

import (
	"bytes"
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// FileToKeep checks an fs.KeepContent, and returns its file.
func (ns *Namespace) FileToKeep(o *fs.KeepContent) (*record.Inode, error) {
	i, err := ns.regularFile(o.Ino)
	if err != nil {
		return nil, err
	}
	named, err := storedFiles{ns.KV}.Child(o.Parent, o.Name)
	if err == nil && named != o.Ino {
		err = record.Refuse(fs.ErrConflict)
	}
	return i, cmp.Or(err, ns.forbid(i, fixed), ns.ledger.CheckNewIno(o.Copy))
}

// CopyAsDeleted makes a copy of a file: an orphan that has just lost the name in o.
func (ns *Namespace) CopyAsDeleted(file *record.Inode, o *fs.KeepContent) error {
	dir, err := ns.MustInode(o.Parent)
	if err != nil {
		return err
	}
	kept := &record.Inode{Attr: file.Attr, Tree: file.Tree}
	kept.Ino, kept.Nlink, kept.Used = o.Copy, 1, 0
	ns.AddInode(kept)
	b := ns.NewBudget()
	if o.Large {
		b.left = fs.TxExtentsMax
	}
	if err := ns.copyExtents(file, kept, b); err != nil {
		return err
	}
	if err := ns.copyXattrs(file, kept); err != nil {
		return err
	}
	return ns.dropName(kept, &slot{dir: dir, name: o.Name}, o.Time)
}

func (ns *Namespace) copyExtents(from, to *record.Inode, b *budget) error {
	extents, err := ns.Overlapping(from, 0, from.Size, b)
	if err != nil {
		return err
	}
	for _, e := range extents {
		inline := uint64(len(e.Data))
		if inline > ns.inlineLeft {
			return record.Refuse(fs.ErrTooManyExtents)
		}
		ns.inlineLeft -= inline
		if err := ns.mapExtent(to, e); err != nil {
			return err
		}
	}
	return nil
}

func (ns *Namespace) copyXattrs(from, to *record.Inode) error {
	if from.XattrBytes == 0 {
		return nil
	}
	if from.XattrBytes > ns.inlineLeft {
		return record.Refuse(fs.ErrTooManyExtents)
	}
	ns.inlineLeft -= from.XattrBytes
	var names []string
	var values [][]byte
	prefix := record.XattrKey(from.Ino, "")
	err := record.Scan(ns.KV, prefix, record.PrefixEnd(prefix), func(key, value []byte) (bool, error) {
		var x record.Xattr
		err := record.Decode(value, &x)
		names, values = append(names, string(key[len(prefix):])), append(values, bytes.Clone(x.Value))
		return true, err
	})
	for n := 0; n < len(names) && err == nil; n++ {
		err = ns.putXattr(to, names[n], nil, values[n])
	}
	return err
}
