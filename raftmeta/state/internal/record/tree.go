package record

import (
	"math"
	"strings"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

func CheckName(name string) error {
	switch {
	case name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00"):
		return Refuse(fs.ErrInvalid)
	case len(name) > fs.NameMax:
		return Refuse(fs.ErrNameTooLong)
	}
	return nil
}

// Dentry is the value of a name key, entry that of a cookie key.
type Dentry struct {
	Ino    fs.Ino
	Type   fs.FileType
	Cookie fs.Cookie
}

func (r *Dentry) wire(c *wire.Coder) {
	wire.Uint(c, &r.Ino)
	wire.Uint(c, &r.Type)
	wire.Uint(c, &r.Cookie)
}

type Entry struct {
	Name string
	Ino  fs.Ino
	Type fs.FileType
}

func (r *Entry) wire(c *wire.Coder) {
	c.String(&r.Name)
	wire.Uint(c, &r.Ino)
	wire.Uint(c, &r.Type)
}

// ReadEntries lists a directory. Attr has only Ino and Type.
func ReadEntries(r Reader, dir fs.Ino, past fs.Cookie, limit int) ([]fs.Dirent, error) {
	var list []fs.Dirent
	to := PrefixEnd(Key1(KeyCookie, uint64(dir)))
	err := Scan(r, After(CookieKey(dir, past)), to, func(key, value []byte) (bool, error) {
		var e Entry
		if err := Decode(value, &e); err != nil {
			return false, err
		}
		cookie, err := KeyNumber(key, 9)
		list = append(list, fs.Dirent{Name: e.Name, Cookie: fs.Cookie(cookie), Attr: fs.Attr{Ino: e.Ino, Type: e.Type}})
		return len(list) < limit, err
	})
	return list, err
}

// Extent is the value of an extent key. The key contains the extent's end; DecodeExtent checks that
// they agree.
type Extent struct{ fs.Extent }

func (r *Extent) wire(c *wire.Coder) { command.WireExtent(c, &r.Extent) }

// ScanExtents calls fn for the extents of an inode that overlap [from, to), in rising order, until
// fn returns false.
func ScanExtents(r Reader, ino fs.Ino, from, to uint64, fn func(fs.Extent) (bool, error)) error {
	return scanExtents(r, ino, from, to, PrefixEnd(Key1(KeyExtent, uint64(ino))), fn)
}

// extentLenMax bounds the length of an extent: its bytes are in one blob, or came with one transaction.
const extentLenMax = max(fs.BlobMax, fs.TxBytesMax)

// ScanExtents is the function of this name, for a range that begins within the file. It does not search
// where no such extent can end. After a truncation, a store may have millions of deleted keys there.
func (i *Inode) ScanExtents(r Reader, from, to uint64, fn func(fs.Extent) (bool, error)) error {
	lastEnd := min(min(to, i.Size)+extentLenMax, i.Size)
	return scanExtents(r, i.Ino, from, to, After(ExtentKey(i.Ino, lastEnd)), fn)
}

func scanExtents(r Reader, ino fs.Ino, from, to uint64, last []byte, fn func(fs.Extent) (bool, error)) error {
	first := After(ExtentKey(ino, from)) // the key of an extent contains its end
	return Scan(r, first, last, func(key, value []byte) (bool, error) {
		e, err := DecodeExtent(key, value)
		if err != nil || e.Off >= to {
			return false, err
		}
		more, err := fn(e)
		return more && e.End() < to, err // the next key may come after many deleted ones
	})
}

func DecodeExtent(key, value []byte) (fs.Extent, error) {
	var r Extent
	if err := Decode(value, &r); err != nil {
		return fs.Extent{}, err
	}
	end, err := KeyNumber(key, 9)
	if err == nil && (r.Len == 0 || r.Off >= end || end-r.Off != r.Len || r.Inline() && uint64(len(r.Data)) != r.Len) {
		err = Corrupt("extent with key %x does not match its key", key)
	}
	return r.Extent, err
}

type Xattr struct{ Value []byte }

func (r *Xattr) wire(c *wire.Coder) { c.Blob(&r.Value) }

// ParentCount is the number of names that an inode has in one directory.
type ParentCount struct {
	N uint64
	// Cookies are hints for these names, like Inode.NameCookie. Mounts do not get them.
	Cookies []fs.Cookie
}

func (r *ParentCount) wire(c *wire.Coder) {
	c.Uint64(&r.N)
	wire.Skippable(c, 1, &r.Cookies, wireCookies)
}

func wireCookies(c *wire.Coder, list *[]fs.Cookie) { wire.Slice(c, list, wire.Uint[fs.Cookie]) }

// ReadParents returns at most limit parent directories of a file with hard links.
func ReadParents(r Reader, ino fs.Ino, limit int) ([]fs.Ino, error) {
	var list []fs.Ino
	prefix := Key1(KeyParent, uint64(ino))
	err := Scan(r, prefix, PrefixEnd(prefix), func(key, _ []byte) (bool, error) {
		dir, err := KeyNumber(key, 9)
		list = append(list, fs.Ino(dir))
		return len(list) < limit, err
	})
	return list, err
}

// AncestorsMax bounds how many inodes one search through the ancestors looks at. A top directory
// that is farther away is not found.
const AncestorsMax = 16 << 10

// AncestorsTxMax bounds the same for all operations of a transaction together. It is enough for
// 4096 operations at a depth of 128 directories each.
const AncestorsTxMax = 64 * AncestorsMax

// PruneDepth returns how many levels of a removed tree command.PruneTree reaches at a feature level,
// including the top. Deeper directories become removed trees of their own. No path is that long.
func PruneDepth(level uint64) int {
	if level < LevelBoundedDepth {
		return math.MaxInt
	}
	return fs.PathMax / 2
}

// Ancestry finds the ancestors of an inode, in a change or in a View.
type Ancestry struct {
	R     Reader
	Inode func(fs.Ino) (*Inode, error) // returns nil if the inode does not exist
	// How many more inodes and names may be looked at; nil: any number.
	Left *int
	// Enters reports whether a path may lead through a directory; nil: through all.
	Enters func(dir *Inode) (bool, error)
	// Gaps says that ancestors may be missing, as they are in the trash.
	Gaps bool
}

// spend counts n inodes or names that were looked at.
func (t Ancestry) spend(n int) error {
	if t.Left == nil {
		return nil
	}
	if *t.Left -= n; *t.Left < 0 {
		return Refuse(fs.ErrTooManyExtents)
	}
	return nil
}

// Parents returns the parent directories of an inode. The root has none. Neither has an O_TMPFILE
// inode, unless its session is restricted to a subtree.
func (t Ancestry) Parents(i *Inode) ([]fs.Ino, error) {
	switch {
	case i.Ino == fs.RootIno:
		return nil, nil
	case i.IsDir() && i.Nlink > 0:
		return []fs.Ino{i.Parent}, nil
	case i.ParentDir != 0:
		return []fs.Ino{i.ParentDir}, nil
	case i.Nlink == 0:
		return nil, nil
	}
	return ReadParents(t.R, i.Ino, AncestorsMax)
}

// Within reports whether an inode is top, or lies below it by any of its names. It is false for an
// inode that does not exist.
func (t Ancestry) Within(ino, top fs.Ino) (bool, error) {
	todo := []fs.Ino{ino}
	// Set from the first file with hard links on: only then can two paths upwards meet.
	var seen map[fs.Ino]bool
	for n := 0; n < len(todo) && n < AncestorsMax; n++ {
		if todo[n] == top {
			return true, nil
		}
		i, err := t.Inode(todo[n])
		if err != nil {
			return false, err
		}
		if i == nil {
			if n == 0 || t.Gaps {
				return false, nil
			}
			return false, Corrupt("directory %d, an ancestor of inode %d, is missing", todo[n], ino)
		}
		parents, err := t.Parents(i)
		if err == nil {
			err = t.spend(1 + len(parents))
		}
		if err != nil {
			return false, err
		}
		if len(parents) > 1 && seen == nil {
			seen = make(map[fs.Ino]bool)
		}
		for _, dir := range parents {
			if seen[dir] {
				continue
			}
			if seen != nil {
				seen[dir] = true
			}
			if open, err := t.enters(dir); err != nil {
				return false, err
			} else if open {
				todo = append(todo, dir)
			}
		}
	}
	return false, nil
}

func (t Ancestry) enters(dir fs.Ino) (bool, error) {
	if t.Enters == nil {
		return true, nil
	}
	d, err := t.Inode(dir)
	if err != nil || d == nil { // Within reports the missing directory
		return true, err
	}
	return t.Enters(d)
}
