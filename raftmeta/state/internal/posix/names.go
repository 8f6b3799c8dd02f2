package posix

import (
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// slot is a name in a directory, with its dentry if the name exists.
type slot struct {
	dir  *record.Inode
	name string
	record.Dentry
}

func (p *slot) exists() bool { return p.Ino != 0 }

// lookup returns the slot of a name. It refuses if dir is not a directory that can have entries.
func (ns *Namespace) lookup(dir fs.Ino, name string) (*slot, error) {
	if err := record.CheckName(name); err != nil {
		return nil, err
	}
	d, err := ns.dir(dir)
	if err != nil {
		return nil, err
	}
	p := &slot{dir: d, name: name}
	_, err = record.Get(ns.KV, record.NameKey(dir, name), &p.Dentry)
	return p, err
}

// lookupFree is lookup for a new entry: it refuses with ErrExist if the name exists.
func (ns *Namespace) lookupFree(dir fs.Ino, name string) (*slot, error) {
	p, err := ns.lookup(dir, name)
	if err == nil && p.exists() {
		return nil, record.Refuse(fs.ErrExist)
	}
	if err == nil {
		err = ns.forbid(p.dir, fs.Immutable)
	}
	return p, err
}

// lookupExisting returns the slot of a name that is about to be removed, and the inode that it refers
// to. It refuses with ErrNotExist if the name does not exist.
func (ns *Namespace) lookupExisting(dir fs.Ino, name string) (*slot, *record.Inode, error) {
	p, err := ns.lookup(dir, name)
	if err != nil {
		return nil, nil, err
	}
	if !p.exists() {
		return nil, nil, record.Refuse(fs.ErrNotExist)
	}
	i, err := ns.MustInode(p.Ino)
	if err == nil {
		err = ns.mayRemove(p.dir, i)
	}
	return p, i, err
}

// addEntry adds an entry for an inode, with a cookie that the directory has never used.
func (ns *Namespace) addEntry(p *slot, i *record.Inode) error {
	p.dir.NextCookie++
	return ns.addEntryAt(p, i, p.dir.NextCookie-1)
}

// addEntryAt is addEntry with a cookie that no other entry of the directory has.
func (ns *Namespace) addEntryAt(p *slot, i *record.Inode, cookie fs.Cookie) error {
	p.Dentry = record.Dentry{Ino: i.Ino, Type: i.Type, Cookie: cookie}
	p.dir.Entries++
	if ns.HasHints {
		i.NameCookie = cookie
		if err := ns.addHint(i, p.dir.Ino); err != nil {
			return err
		}
	}
	if err := ns.Put(record.NameKey(p.dir.Ino, p.name), &p.Dentry); err != nil {
		return err
	}
	if !ns.HasOrder {
		return nil
	}
	return ns.Put(record.CookieKey(p.dir.Ino, p.Cookie), &record.Entry{Name: p.name, Ino: i.Ino, Type: i.Type})
}

func (ns *Namespace) removeEntry(p *slot) error {
	if err := ns.removeHint(p); err != nil {
		return err
	}
	p.dir.Entries--
	if ns.HasOrder {
		if err := ns.KV.Delete(record.CookieKey(p.dir.Ino, p.Cookie)); err != nil {
			return err
		}
	}
	p.Dentry = record.Dentry{}
	return ns.KV.Delete(record.NameKey(p.dir.Ino, p.name))
}

// linkSubdir and unlinkSubdir update the link counts when a directory gets or loses a subdirectory.
// They do nothing for other inodes.
func linkSubdir(dir, i *record.Inode) error {
	if !i.IsDir() {
		return nil
	}
	if dir.Nlink >= fs.LinkMax {
		return record.Refuse(fs.ErrTooManyLinks)
	}
	if !IsStage(dir) {
		dir.Nlink++
	}
	i.Parent = dir.Ino
	return nil
}

func unlinkSubdir(dir, i *record.Inode) {
	if i.IsDir() && !IsStage(dir) {
		dir.Nlink--
	}
}

// dropName updates an inode whose entry in p has just been removed, at time t. Without a
// remaining name the inode becomes an orphan. A directory has only one name, so it always does.
func (ns *Namespace) dropName(i *record.Inode, p *slot, t fs.Time) (err error) {
	if i.IsDir() {
		i.Nlink, i.Parent = 0, 0
	} else {
		i.Nlink--
	}
	ns.touchCtime(i, t)
	if i.Nlink > 0 {
		err = ns.removeParent(i, p.dir)
	} else {
		ns.attachOrphan(i, p.dir)
		err = ns.ledger.AddOrphan(i)
	}
	if err != nil {
		return err
	}
	return ns.ledger.KeepName(i, p.dir, p.name, t)
}

func (ns *Namespace) create(o *fs.Create, home fs.Ino) (OpResult, error) {
	if err := checkCreate(o); err != nil {
		return OpResult{}, err
	}
	if err := ns.ledger.CheckNewIno(o.Ino); err != nil {
		return OpResult{}, err
	}
	i := newInode(o)
	if o.Parent == 0 {
		return ns.createNameless(o, i, home)
	}
	p, err := ns.lookupFree(o.Parent, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	if err := linkSubdir(p.dir, i); err != nil {
		return OpResult{}, err
	}
	i.Tree = p.dir.Tree
	if err := ns.inherit(i, p.dir, o.Umask); err != nil {
		return OpResult{}, err
	}
	ns.AddInode(i)
	ns.touchMtime(p.dir, o.Time)
	if err := ns.addParent(i, p.dir); err != nil {
		return OpResult{}, err
	}
	return OpResult{Inode: i, parent: p.dir}, ns.addEntry(p, i)
}

// createNameless creates an inode without a name, as open(2) does with O_TMPFILE. The inode belongs
// to the directory home, unless that is 0. That decides which quota pays, and which sessions may access it.
func (ns *Namespace) createNameless(o *fs.Create, i *record.Inode, home fs.Ino) (OpResult, error) {
	if o.Name != "" || i.IsDir() {
		return OpResult{}, record.Refuse(fs.ErrInvalid)
	}
	if err := ns.inheritNear(i, o); err != nil {
		return OpResult{}, err
	}
	i.Nlink, i.Nameless = 0, true
	if home != 0 {
		root, err := ns.existingInode(home) // it may have been removed
		if err != nil {
			return OpResult{}, err
		}
		ns.attachOrphan(i, root)
		i.Tree = root.Tree
	}
	ns.AddInode(i)
	return OpResult{Inode: i}, ns.ledger.AddOrphan(i)
}

func checkCreate(o *fs.Create) error {
	if !o.Type.Valid() || o.Parent != 0 && o.Near != 0 {
		return record.Refuse(fs.ErrInvalid)
	}
	if o.Type != fs.TypeSymlink {
		if o.Target != "" {
			return record.Refuse(fs.ErrInvalid)
		}
		return nil
	}
	if o.Target == "" || strings.Contains(o.Target, "\x00") {
		return record.Refuse(fs.ErrInvalid)
	}
	if len(o.Target) > fs.PathMax {
		return record.Refuse(fs.ErrNameTooLong)
	}
	return nil
}

func newInode(o *fs.Create) *record.Inode {
	i := &record.Inode{Attr: fs.Attr{Ino: o.Ino, Type: o.Type, Mode: o.Mode & fs.ModeMask, Nlink: 1, UID: o.UID, GID: o.GID,
		Atime: o.Time, Mtime: o.Time, Ctime: o.Time, Btime: o.Time}}
	switch o.Type {
	case fs.TypeDir:
		i.Nlink, i.Size, i.NextCookie = 2, record.DirSize, fs.FirstCookie
	case fs.TypeSymlink:
		i.Mode, i.Size, i.Target = 0o777, uint64(len(o.Target)), o.Target
	case fs.TypeChar, fs.TypeBlock:
		i.Rdev = o.Rdev
	}
	return i
}

func (ns *Namespace) link(o *fs.Link) (OpResult, error) {
	i, err := ns.existingInode(o.Ino)
	if err != nil {
		return OpResult{}, err
	}
	if i.IsDir() {
		return OpResult{}, record.Refuse(fs.ErrPermission)
	}
	if err := ns.forbid(i, fixed); err != nil {
		return OpResult{}, err
	}
	p, err := ns.lookupFree(o.Parent, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	if i.Nlink == 0 && !i.Nameless {
		return OpResult{}, record.Refuse(fs.ErrNotExist)
	}
	if i.Nlink >= fs.LinkMax {
		return OpResult{}, record.Refuse(fs.ErrTooManyLinks)
	}
	if err := ns.ledger.JoinTreeForLink(i, p.dir); err != nil {
		return OpResult{}, err
	}
	if i.Nameless {
		if err := ns.RemoveOrphan(i); err != nil {
			return OpResult{}, err
		}
	}
	i.Nlink++
	if err := ns.addParent(i, p.dir); err != nil {
		return OpResult{}, err
	}
	ns.touchCtime(i, o.Time)
	ns.touchMtime(p.dir, o.Time)
	return OpResult{Inode: i, parent: p.dir}, ns.addEntry(p, i)
}

func (ns *Namespace) unlink(o *fs.Unlink) (OpResult, error) {
	p, i, err := ns.lookupExisting(o.Parent, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	if i.IsDir() {
		return OpResult{}, record.Refuse(fs.ErrIsDir)
	}
	return ns.remove(p, i, o.Time)
}

func (ns *Namespace) rmdir(o *fs.Rmdir) (OpResult, error) {
	p, i, err := ns.lookupExisting(o.Parent, o.Name)
	if err != nil {
		return OpResult{}, err
	}
	if !i.IsDir() {
		return OpResult{}, record.Refuse(fs.ErrNotDir)
	}
	if i.Entries > 0 {
		return OpResult{}, record.Refuse(fs.ErrNotEmpty)
	}
	return ns.remove(p, i, o.Time)
}

func (ns *Namespace) remove(p *slot, i *record.Inode, t fs.Time) (OpResult, error) {
	if err := ns.removeEntry(p); err != nil {
		return OpResult{}, err
	}
	unlinkSubdir(p.dir, i)
	ns.touchMtime(p.dir, t)
	return OpResult{Inode: i, parent: p.dir}, ns.dropName(i, p, t)
}

// ResolvePath returns the directory at a path. It does not follow symlinks.
func (ns *Namespace) ResolvePath(path string) (fs.Ino, error) {
	path, err := fs.ParseSubtree(path)
	if err != nil {
		return 0, record.Refuse(fs.ErrInvalid)
	}
	at := fs.RootIno
	if path == "" {
		return at, nil
	}
	for name := range strings.SplitSeq(path[1:], "/") {
		p, err := ns.lookup(at, name)
		if err != nil {
			return 0, err
		}
		if !p.exists() {
			return 0, record.Refuse(fs.ErrNotExist)
		}
		if p.Type != fs.TypeDir {
			return 0, record.Refuse(fs.ErrNotDir)
		}
		at = p.Ino
	}
	return at, nil
}
