package record

import (
	"fmt"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Inode is an inode record. During a command, all operations share one copy of it.
type Inode struct {
	fs.Attr
	Entries    uint64    // of a directory
	NextCookie fs.Cookie // of a directory; never falls
	Target     string    // of a symlink
	XattrBytes uint64    // total size of names and values
	// The directory that holds the only name of a file, or that held the last name of an orphan;
	// see posix/parents.go.
	ParentDir fs.Ino
	// Of a directory: orphans that have it as their ParentDir.
	OrphanCount uint64
	// The innermost quota tree that the inode is charged to; 0: none. The trees that enclose it are
	// charged too.
	Tree fs.Ino
	// NameCookie is the cookie of the name that the inode has got last; 0: unknown. It is only a hint,
	// because that name may be gone. Mounts do not get it.
	NameCookie fs.Cookie
	Tail       Tail // mounts do not get it
	// ChangedAfter is the number of the latest suspension of any session when the inode last changed.
	// It is not sent to mounts.
	ChangedAfter Suspension
	Upload       Upload // only while the inode is Nameless; mounts do not get it
	Loan         Loan   // mounts do not get it
	// LentTo is the last upload that got the file's bytes as its Credit. It may have ended. It changes without
	// a new Version, and mounts do not get it.
	LentTo fs.Ino
	// Promised is the least number of bytes for which the file counts; see fs.Promise. Mounts do
	// not get it.
	Promised uint64

	// What the accounts contain for this inode. If it is not counted yet: what they will contain
	// first.
	Charged Charge

	// The flags stand together, because padding would put each inode into a larger size class.

	// Created without a name (O_TMPFILE) and never linked since. Only such an orphan can be linked.
	Nameless bool
	Replaces bool // the Upload will replace a file, and so adds no inode
	Counted  bool // charged to its user and tree; see machine/quota_accounts.go
	Dirty    bool // has to be stored
	Touched  bool // changed by the current operation
	Gone     bool // reaped
}

// Upload is what an fs.Announce has said about a file.
type Upload struct {
	Length uint64 // the size that it will have; 0: unknown
	Credit uint64 // the bytes of the file that it replaces
}

func wireUpload(c *wire.Coder, u *Upload) {
	c.Uint64(&u.Length)
	c.Uint64(&u.Credit)
}

// CreditFor returns the bytes that an upload need not pay because it replaces i: none while another has them.
func (i *Inode) CreditFor(upload fs.Ino, read func(fs.Ino) (*Inode, error)) (uint64, error) {
	if i.LentTo != 0 && i.LentTo != upload {
		if other, err := read(i.LentTo); err != nil || other != nil && other.Upload.Credit > 0 {
			return 0, err
		}
	}
	return i.Used, nil
}

// Loan says that a file has parts of an upload, which could exceed quotas by the bytes of the replaced file.
type Loan struct {
	From  fs.Ino
	Bytes uint64
}

func wireLoan(c *wire.Coder, l *Loan) {
	wire.Uint(c, &l.From)
	c.Uint64(&l.Bytes)
}

// Tail describes the extents that a truncation has left beyond the size of a file; see posix/tail.go.
type Tail struct {
	Exists bool
	From   uint64 // at least the size; no extent has bytes between the size and this offset
	Bytes  uint64 // how many of their bytes Used does not count
}

// FirstTail returns an inode that has a Tail, or 0.
func FirstTail(r Reader) (ino fs.Ino, _ error) {
	err := Scan(r, []byte(KeyTail), PrefixEnd([]byte(KeyTail)), func(key, _ []byte) (bool, error) {
		n, err := KeyNumber(key, len(KeyTail))
		ino = fs.Ino(n)
		return false, err
	})
	return ino, err
}

func (r *Inode) wire(c *wire.Coder) {
	command.WireAttr(c, &r.Attr)
	c.Uint64(&r.Entries)
	wire.Uint(c, &r.NextCookie)
	c.String(&r.Target)
	c.Bool(&r.Nameless)
	c.Uint64(&r.XattrBytes)
	wire.Uint(c, &r.ParentDir)
	c.Uint64(&r.OrphanCount)
	wire.Required(c, 1, &r.Counted, (*wire.Coder).Bool)
	wire.Required(c, 2, &r.Tree, wire.Uint)
	wire.Skippable(c, 3, &r.NameCookie, wire.Uint)
	wire.Required(c, 4, &r.Tail, wireTail)
	wire.Required(c, 5, &r.ChangedAfter, wire.Uint)
	wire.Required(c, 6, &r.Upload, wireUpload)
	wire.Required(c, 7, &r.Loan, wireLoan)
	wire.Required(c, 8, &r.LentTo, wire.Uint)
	wire.Required(c, 9, &r.Replaces, (*wire.Coder).Bool)
	wire.Required(c, 10, &r.Promised, (*wire.Coder).Uint64)
}

func wireTail(c *wire.Coder, t *Tail) {
	c.Bool(&t.Exists)
	c.Uint64(&t.From)
	c.Uint64(&t.Bytes)
}

// HintedName returns a name of the inode in a directory, or "" if the caller must search for one.
func (i *Inode) HintedName(r Reader, dir fs.Ino) (string, error) {
	names, _, err := i.HintedNames(r, dir)
	if len(names) == 0 {
		return "", err
	}
	return names[0], err
}

// HintedNames returns the names of the inode in a directory that hints lead to, and whether these are all.
func (i *Inode) HintedNames(r Reader, dir fs.Ino) (names []string, all bool, err error) {
	p := ParentCount{N: 1, Cookies: []fs.Cookie{i.NameCookie}}
	if !i.IsDir() && i.Nlink > 1 {
		_, err = Get(r, ParentKey(i.Ino, dir), &p)
	}
	for _, cookie := range p.Cookies {
		var e Entry
		if cookie != 0 && err == nil {
			_, err = Get(r, CookieKey(dir, cookie), &e)
		}
		if e.Ino == i.Ino {
			names = append(names, e.Name)
		}
	}
	return names, uint64(len(names)) == p.N, err
}

// GrowthBy returns for how many bytes more the file counts after an operation.
func (i *Inode) GrowthBy(o *fs.Promise) uint64 {
	before := max(i.Used, i.Promised)
	return min(o.Bytes, max(i.Size, o.End, before)-before)
}

// CurrentCharge returns what the inode costs in its present state.
func (i *Inode) CurrentCharge() Charge {
	if i.Gone {
		return Charge{}
	}
	u := fs.Usage{Bytes: max(i.Used, i.Promised) + i.Upload.Length - min(i.Upload.Length, i.Size), Inodes: 1}
	if i.Replaces {
		u = fs.Usage{Bytes: u.Bytes - min(u.Bytes, i.Upload.Credit)}
	}
	return Charge{Ino: i.Ino, UID: i.UID, GID: i.GID, Tree: i.Tree, Usage: u}
}

// inodeCopier is a Reader that keeps its inodes decoded.
type inodeCopier interface {
	CopyInode(ino fs.Ino) (*Inode, error)
}

// ReadInode returns an inode that the caller may change, nil if it does not exist.
func ReadInode(r Reader, ino fs.Ino) (*Inode, error) {
	if p, ok := r.(inodeCopier); ok {
		return p.CopyInode(ino)
	}
	key := InodeKey(ino)
	data, err := r.Get(key)
	if err != nil {
		return nil, fmt.Errorf("read key %x: %w", key, err)
	}
	if data == nil { // so it is for each new inode
		return nil, nil
	}
	i := &Inode{}
	if err := Decode(data, i); err != nil {
		return nil, fmt.Errorf("key %x: %w", key, err)
	}
	if i.Ino != ino {
		return nil, Corrupt("the record of inode %d is for inode %d", ino, i.Ino)
	}
	i.Charged = i.CurrentCharge()
	return i, nil
}

// FindInode is ReadInode, but returns ErrNotExist for an inode that does not exist.
func FindInode(r Reader, ino fs.Ino) (*Inode, error) {
	i, err := ReadInode(r, ino)
	if err == nil && i == nil {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, fmt.Errorf("inode %d: %w", ino, err)
	}
	return i, nil
}

func CheckRegular(i *Inode) error {
	switch i.Type {
	case fs.TypeRegular:
		return nil
	case fs.TypeDir:
		return Refuse(fs.ErrIsDir)
	}
	return Refuse(fs.ErrInvalid)
}

// Charge says who pays for an inode, and how much. The zero charge costs nothing.
type Charge struct {
	Ino   fs.Ino
	UID   uint32
	GID   uint32 // pays only if Accounting.ChargesGroup says so
	Tree  fs.Ino // the innermost tree; the trees that enclose it pay too; 0: none
	Usage fs.Usage
}
