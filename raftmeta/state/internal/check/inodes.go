package check

import (
	"cmp"
	"maps"
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// inodePart is a part of the inode table: the inodes with the numbers first to last.
type inodePart struct {
	first, last fs.Ino
	inodes      map[fs.Ino]*inodeCount
	versions    map[uint64]fs.Ino // at level 0, inodes have different ones; compared within the part
	err         error             // the first error of find
}

// inodeCount is an inode, and what Check has found about it in other records.
type inodeCount struct {
	record.Inode
	names              int               // dentries that refer to it
	used, end          uint64            // length of its extents; end of the last one that was read
	xattrs             uint64            // bytes
	orphan             bool              // it has an orphan key
	within, parentKeys map[fs.Ino]uint64 // names by directory, if it is none itself: dentries, parent keys

	// Of a directory:
	parent            fs.Ino // that has its name
	dentries, cookies int
	subdirs           int
	isReachable       bool // reachesRoot has found that
}

func (p *inodePart) contains(ino fs.Ino) bool { return ino >= p.first && ino <= p.last }

// checkInodes examines the inode table and everything that refers to it, except for the blobs.
func (a *audit) checkInodes() error {
	names, err := a.fingerprintNames()
	if err := cmp.Or(err, a.scanAll(record.KeyOrphan, a.orphan)); err != nil {
		return err
	}
	for first := fs.Ino(0); ; {
		p, more, err := a.loadInodes(first)
		if err == nil {
			err = a.countForInodes(p)
		}
		if err == nil {
			err = a.countNames(p, *names.of(record.InodeKey(first)))
		}
		if err != nil {
			return err
		}
		for _, i := range p.inodes {
			a.checkInode(p, i)
		}
		if p.err != nil {
			return p.err
		}
		a.advance(len(p.inodes))
		if !more {
			return nil
		}
		first = p.last + 1
	}
}

// loadInodes reads the part of the inode table that begins with first. more says that it is not the
// last one.
func (a *audit) loadInodes(first fs.Ino) (p *inodePart, more bool, err error) {
	p = &inodePart{first: first, inodes: map[fs.Ino]*inodeCount{}, versions: map[uint64]fs.Ino{}}
	end := record.PrefixEnd([]byte{record.KeyInode})
	err = record.Scan(a.r, record.InodeKey(first), end, func(key, value []byte) (bool, error) {
		i := &inodeCount{}
		if err := record.Decode(value, &i.Inode); err != nil {
			return false, err
		}
		number, err := record.KeyNumber(key, 1)
		if i.Ino != fs.Ino(number) || i.Ino >= a.n.NextIno {
			a.fault("the record of inode %d is for inode %d; the next free number is %d", number, i.Ino, a.n.NextIno)
		}
		p.last = fs.Ino(number)
		p.inodes[p.last] = i
		return len(p.inodes) < a.part, err
	})
	if more = len(p.inodes) == a.part; !more {
		p.last = math.MaxUint64
	}
	return p, more, err
}

// find returns any inode, nil if it is missing.
func (a *audit) find(p *inodePart, ino fs.Ino) *record.Inode {
	if p.contains(ino) {
		if i := p.inodes[ino]; i != nil {
			return &i.Inode
		}
		return nil
	}
	i, err := record.ReadInode(a.r, ino)
	p.err = cmp.Or(p.err, err)
	return i
}

// countForInodes reads the records whose keys begin with the inodes of a part.
func (a *audit) countForInodes(p *inodePart) error {
	for _, table := range []struct {
		kind byte
		read func(i *inodeCount, ino fs.Ino, key, value []byte) error
	}{
		{record.KeyXattr, a.xattr}, {record.KeyCookie, a.entry}, {record.KeyExtent, a.extent}, {record.KeyParent, a.parentKey},
		{record.KeyName, a.dentry}, {record.KeyOrphan, markOrphan},
	} {
		from, to := record.Key1(table.kind, uint64(p.first)), record.PrefixEnd(record.Key1(table.kind, uint64(p.last)))
		err := a.scan(from, to, func(key, value []byte) error {
			number, err := record.KeyNumber(key, 1)
			if err != nil {
				return err
			}
			i := p.inodes[fs.Ino(number)]
			if i == nil {
				mayBeKept := table.kind == record.KeyXattr || table.kind == record.KeyExtent
				if !mayBeKept || !a.has(p, record.KeptKey(fs.Ino(number))) {
					a.fault("the record with key %x belongs to inode %d, which is missing", key, number)
				}
				return nil
			}
			return table.read(i, fs.Ino(number), key, value)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *audit) xattr(i *inodeCount, _ fs.Ino, key, value []byte) error {
	var x record.Xattr
	if err := record.Decode(value, &x); err != nil {
		return err
	}
	i.xattrs += uint64(len(key) - 9 + len(x.Value))
	if name := string(key[9:]); fs.IsACL(name) {
		a.acl(&i.Inode, name, x.Value)
	}
	return nil
}

// acl checks that an ACL is valid for its inode and agrees with the inode's mode.
func (a *audit) acl(i *record.Inode, name string, value []byte) {
	l, ok := record.ParseACL(value)
	ok = ok && len(l) > 0 && i.Type != fs.TypeSymlink
	if name == fs.XattrACLAccess {
		ok = ok && !l.Minimal() && l.Mode() == i.Mode&fs.ModePerm
	} else {
		ok = ok && i.IsDir()
	}
	if !ok {
		a.fault("inode %d has the invalid ACL %s %x: %+v", i.Ino, name, value, i)
	}
}

func (a *audit) entry(i *inodeCount, dir fs.Ino, key, value []byte) error {
	var e record.Entry
	if err := record.Decode(value, &e); err != nil {
		return err
	}
	number, err := record.KeyNumber(key, 9)
	if cookie := fs.Cookie(number); !i.IsDir() || cookie < fs.FirstCookie || cookie >= i.NextCookie {
		a.fault("inode %d has an entry with the cookie %d, but is not a directory or has given out fewer cookies: %+v",
			dir, cookie, i.Inode)
	}
	i.cookies++
	return err
}

func (a *audit) extent(i *inodeCount, ino fs.Ino, key, value []byte) error {
	e, err := record.DecodeExtent(key, value)
	if err != nil {
		return err
	}
	inTail := i.Tail.Exists && e.Off >= i.Tail.From
	if i.Type != fs.TypeRegular || e.End() > i.Size && !inTail || e.Off < i.end {
		a.fault("extent [%d, %d) of inode %d is invalid after one that ends at %d: %+v", e.Off, e.End(), ino, i.end, i.Inode)
	}
	i.end = e.End()
	i.used += e.Len
	if !inTail && i.Tail.Exists && i.used > i.Used {
		a.fault("inode %d has at least %d mapped bytes before its tail, but says %+v", ino, i.used, i.Inode)
	}
	return nil
}

func (a *audit) tailKey(key []byte) error {
	ino, err := record.KeyNumber(key, len(record.KeyTail))
	if err != nil {
		return err
	}
	i, err := record.ReadInode(a.r, fs.Ino(ino))
	if err == nil && (i == nil || !i.Tail.Exists) {
		a.fault("inode %d has a tail key, but no tail", ino)
	}
	return err
}

func (a *audit) checkTail(i *inodeCount) {
	if !i.Tail.Exists {
		return
	}
	listed, err := record.Has(a.r, record.TailKey(i.Ino))
	if !listed || i.Tail.From < i.Size {
		a.fault("inode %d: tail key %v (error: %v), but the inode is %+v", i.Ino, listed, err, i.Inode)
	}
}

func (a *audit) parentKey(i *inodeCount, _ fs.Ino, key, value []byte) error {
	var r record.ParentCount
	if err := record.Decode(value, &r); err != nil {
		return err
	}
	dir, err := record.KeyNumber(key, 9)
	count(&i.parentKeys, fs.Ino(dir), r.N)
	return err
}

func count(m *map[fs.Ino]uint64, dir fs.Ino, n uint64) {
	if *m == nil {
		*m = map[fs.Ino]uint64{}
	}
	(*m)[dir] += n
}

// orphan counts an orphan for the directory of its last name.
func (a *audit) orphan(key, _ []byte) error {
	ino, err1 := record.KeyNumber(key, 1)
	i, err2 := record.ReadInode(a.r, fs.Ino(ino))
	a.found.Orphans++
	if i != nil && i.Nlink == 0 {
		count(&a.orphansIn, i.ParentDir, 1)
	}
	return cmp.Or(err1, err2)
}

func markOrphan(i *inodeCount, _ fs.Ino, _, value []byte) error {
	i.orphan = true
	return record.Decode(value, &record.Orphan{})
}

// dentry checks a name against its directory, which must have an equal entry under the cookie.
func (a *audit) dentry(i *inodeCount, dir fs.Ino, key, value []byte) error {
	var d record.Dentry
	if err := record.Decode(value, &d); err != nil {
		return err
	}
	name := string(key[9:])
	var e record.Entry
	if _, err := record.Get(a.r, record.CookieKey(dir, d.Cookie), &e); err != nil {
		return err
	}
	if e != (record.Entry{Name: name, Ino: d.Ino, Type: d.Type}) {
		a.fault("name %q in directory %d is %+v, but the entry with its cookie is %+v", name, dir, d, e)
	}
	if record.CheckName(name) != nil {
		a.fault("name %q in directory %d is invalid", name, dir)
	}
	i.dentries++
	if d.Type == fs.TypeDir {
		i.subdirs++
	}
	return nil
}

func (a *audit) checkInode(p *inodePart, i *inodeCount) {
	a.found.Inodes++
	if i.Version == 0 {
		a.fault("inode %d has no version", i.Ino)
	}
	if other, taken := p.versions[i.Version]; a.n.Level < record.LevelInodeVersions && (taken || i.Version > a.n.LastVersion) {
		a.fault("inode %d has version %d, perhaps shared with inode %d; the last assigned is %d",
			i.Ino, i.Version, other, a.n.LastVersion)
	}
	p.versions[i.Version] = i.Ino
	a.checkTail(i)
	if i.Used+i.Tail.Bytes != i.used || i.XattrBytes != i.xattrs || i.XattrBytes > fs.XattrsMax {
		a.fault("inode %d has %d mapped bytes and %d bytes of extended attributes, but says %+v",
			i.Ino, i.used, i.xattrs, i.Inode)
	}
	if i.orphan != (i.Nlink == 0) || i.Nameless && i.Nlink != 0 {
		a.fault("inode %d: orphan key %v, but the inode is %+v", i.Ino, i.orphan, i.Inode)
	}
	if i.IsDir() {
		a.checkDir(p, i)
	} else if int(i.Nlink) != i.names || i.Parent != 0 {
		a.fault("inode %d has %d names, but says %+v", i.Ino, i.names, i.Inode)
	}
	a.checkParents(p, i)
	a.checkCharge(p, i)
}

// checkParents compares the parent directories that are recorded for an inode with those that hold
// its names.
func (a *audit) checkParents(p *inodePart, i *inodeCount) {
	parent, parents := fs.Ino(0), map[fs.Ino]uint64(nil)
	switch {
	case i.Nlink == 0:
		parent = i.ParentDir
		if parent == 0 && i.Nameless {
			break
		}
		if d := a.find(p, parent); d == nil || !d.IsDir() {
			a.fault("orphan %d has the invalid parent directory %d: %+v", i.Ino, parent, d)
		}
	case i.IsDir():
	case i.Nlink == 1:
		for dir := range i.within {
			parent = dir
		}
	default:
		parents = i.within
	}
	if i.ParentDir != parent || i.OrphanCount != a.orphansIn[i.Ino] || !maps.Equal(parents, i.parentKeys) {
		a.fault("inode %d has %d orphans and names in directories %v, but says %+v and %v",
			i.Ino, a.orphansIn[i.Ino], i.within, i.Inode, i.parentKeys)
	}
}

func (a *audit) checkDir(p *inodePart, d *inodeCount) {
	names, nlink, parent := 1, 2+d.subdirs, d.parent
	switch {
	case d.Ino == fs.RootIno:
		names, parent = 0, d.Ino
	case d.Nlink == 0:
		names, nlink, parent = 0, 0, 0
	}
	if d.names != names || int(d.Nlink) != nlink || d.Parent != parent ||
		d.Nlink == 0 && d.dentries > 0 && !d.Nameless && !a.has(p, record.RemovalKey(d.Ino)) ||
		d.Nameless && !a.has(p, record.StageKey(d.Ino)) {
		a.fault("directory %d has %d names, %d entries and parent %d, but says %+v", d.Ino, d.names, d.dentries, parent, d.Inode)
	}
	if int(d.Entries) != d.dentries || d.cookies != d.dentries {
		a.fault("directory %d has %d names and %d cookies, but says %+v", d.Ino, d.dentries, d.cookies, d.Inode)
	}
	if d.Nlink > 0 && !a.reachesRoot(p, d.Ino) {
		a.fault("directory %d cannot be reached from the root", d.Ino)
	}
}

// reachesRoot reports whether the path from a directory upwards ends at the root, at a stage, or at
// a removed directory that the leader is emptying. To notice a loop, it compares each directory with
// the one that it had passed after a power of two of steps (Brent's algorithm).
func (a *audit) reachesRoot(p *inodePart, dir fs.Ino) (reaches bool) {
	var path []*inodeCount // later searches end at these, or a deep tree would take quadratic time
	defer func() {
		for _, d := range path {
			d.isReachable = reaches
		}
	}()
	passed := fs.Ino(0)
	for steps := 1; dir != fs.RootIno; steps++ {
		if d := p.inodes[dir]; d != nil && d.isReachable {
			return true
		} else if d != nil {
			path = append(path, d)
		}
		d := a.find(p, dir)
		if d != nil && d.Nlink == 0 {
			return d.Nameless || a.has(p, record.RemovalKey(dir))
		}
		if d == nil || d.Parent == 0 || d.Parent == passed {
			return false
		}
		dir = d.Parent
		if steps&(steps-1) == 0 {
			passed = dir
		}
	}
	return true
}
