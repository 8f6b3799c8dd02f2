package check

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// trashCount is the recount of the trash.
type trashCount struct {
	stored      *record.Trash
	names, dues uint64
	bytes       uint64
	shares      shareCount
}

// checkTrash examines the records of the trash, and the extents and attributes of its inodes.
func (a *audit) checkTrash() (err error) {
	n := trashCount{shares: newShareCount()}
	if n.stored, err = record.ReadTrash(a.r); err != nil {
		return err
	}
	var kept []*record.Kept // a scan cannot begin inside another one
	for from, end := []byte{record.KeyTrash}, []byte{record.KeyTrash + 1}; from != nil; kept = kept[:0] {
		first := from
		from = nil
		err := record.Scan(a.r, first, end, func(key, value []byte) (bool, error) {
			k, err := a.trashRecord(&n, key, value)
			if k != nil {
				kept = append(kept, k)
			}
			if len(kept) == a.part {
				from = record.After(key)
			}
			return from == nil, err
		})
		for k := 0; k < len(kept) && err == nil; k++ {
			err = a.checkKept(&n, kept[k])
		}
		if err != nil {
			return err
		}
	}
	var stored record.Trash
	if n.stored != nil {
		stored = *n.stored
	}
	if stored.Names != n.names || n.dues != n.names || stored.Bytes != n.bytes {
		a.fault("the trash has %d names, %d times of expiry and %d bytes, but says %+v", n.names, n.dues, n.bytes, stored)
	}
	a.compareShares(&n.shares)
	return nil
}

// trashRecord checks one record. If that is a Kept inode, it returns it for checkKept.
func (a *audit) trashRecord(n *trashCount, key, value []byte) (*record.Kept, error) {
	if string(key) == string(record.TrashKey(record.TrashGlobal)) {
		return nil, nil
	}
	number, err := record.KeyNumber(key, 2)
	if err != nil {
		return nil, err
	}
	switch ino := fs.Ino(number); key[1] {
	case record.TrashInode:
		k := &record.Kept{}
		if err = record.Decode(value, k); err == nil && k.Inode.Ino != ino {
			a.fault("the record of inode %d in the trash is for inode %d", ino, k.Inode.Ino)
		}
		n.bytes += k.Inode.Used
		return k, err
	case record.TrashEntry:
		n.names++
		return nil, a.deletedName(n, key, value)
	case record.TrashDue:
		n.dues++
		return nil, record.Decode(value, &record.TrashDir{})
	case record.TrashOwned:
		n.shares.indexed++
		return nil, record.Decode(value, &record.TrashDir{})
	case record.TrashOwner:
		id, share, err := record.DecodeShare(key, value)
		n.shares.stored[id] = share
		return nil, err
	case record.TrashNewest, record.TrashOlder:
		return nil, a.listedName(ino, key, value)
	case record.TrashEmptying:
		return nil, record.Decode(value, &record.Emptying{})
	case record.TrashRemoval:
		return nil, a.removal(ino, value)
	case record.TrashStage:
		d, err := record.ReadInode(a.r, ino)
		if d == nil || !d.Nameless || !d.IsDir() {
			a.fault("inode %d is listed as a stage, but is %+v", ino, d)
		}
		return nil, cmp.Or(err, record.Decode(value, &record.Empty{}))
	}
	a.fault("key %x has an unknown kind", key)
	return nil, nil
}

func (a *audit) deletedName(n *trashCount, key, value []byte) error {
	var d record.Deleted
	if err := record.Decode(value, &d); err != nil {
		return err
	}
	cookie, err := record.KeyNumber(key, 10)
	if err != nil {
		return err
	}
	var due record.TrashDir
	_, err = record.Get(a.r, record.DueKey(d.Due, fs.Cookie(cookie)), &due)
	if string(record.DeletedKey(due.Dir, fs.Cookie(cookie))) != string(key) || n.stored == nil ||
		fs.Cookie(cookie) >= n.stored.NextCookie || record.CheckName(d.Name) != nil {
		a.fault("the name with key %x in the trash is invalid, or never expires: %+v", key, d)
	}
	return cmp.Or(err, a.ownedName(&n.shares, due.Dir, fs.Cookie(cookie), &d))
}

func (a *audit) listedName(dir fs.Ino, key, value []byte) error {
	var of record.Deletions
	if err := record.Decode(value, &of); err != nil {
		return err
	}
	d, err := record.ReadDeleted(a.r, dir, of.Newest)
	if d != nil && key[1] == record.TrashOlder {
		d.Name = record.OlderName(d.Name, of.Newest)
	}
	if name := string(key[10:]); d == nil || d.Name != name {
		a.fault("the last deletion of %q in directory %d is %+v", name, dir, d)
	}
	return err
}

func (a *audit) removal(dir fs.Ino, value []byte) error {
	d, err := record.ReadInode(a.r, dir)
	if d == nil || d.Nlink > 0 || d.Entries == 0 {
		a.fault("inode %d is no removed directory with entries, but the leader is to empty it: %+v", dir, d)
	}
	return cmp.Or(err, record.Decode(value, &record.Removal{}))
}

func (a *audit) checkKept(n *trashCount, k *record.Kept) error {
	ino, i := k.Inode.Ino, &inodeCount{Inode: k.Inode}
	for kind, read := range map[byte]func(*inodeCount, fs.Ino, []byte, []byte) error{
		record.KeyXattr: a.xattr, record.KeyExtent: a.extent,
	} {
		from := record.Key1(kind, uint64(ino))
		err := a.scan(from, record.PrefixEnd(from), func(key, value []byte) error { return read(i, ino, key, value) })
		if err != nil {
			return err
		}
	}
	d, err := record.ReadDeleted(a.r, i.ParentDir, k.Cookie)
	if err != nil {
		return err
	}
	if d != nil {
		n.shares.add(d.Share, 0, i.Used)
	}
	present, err := record.Has(a.r, record.InodeKey(ino))
	if present || d == nil || d.Ino != ino || i.Used != i.used || i.XattrBytes != i.xattrs || i.Entries > 0 {
		a.fault("inode %d in the trash has the name %+v, %d mapped bytes and %d bytes of extended attributes, but says %+v; "+
			"it exists outside, too: %v", ino, d, i.used, i.xattrs, k, present)
	}
	return err
}

// has reports whether a key exists.
func (a *audit) has(p *inodePart, key []byte) bool {
	ok, err := record.Has(a.r, key)
	p.err = cmp.Or(p.err, err)
	return ok
}
