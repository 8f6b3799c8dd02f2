package record

import (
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

// DecodeFileExtent is DecodeExtent that also returns the file.
func DecodeFileExtent(key, value []byte) (fs.Ino, fs.Extent, error) {
	e, err := DecodeExtent(key, value)
	ino, _ := KeyNumber(key, 1) // DecodeExtent checks the length
	return fs.Ino(ino), e, err
}

// EncodeExtent returns the stored value of an extent of an era.
func EncodeExtent(era fs.SnapshotID, e fs.Extent) []byte {
	return WithEra(era, Encode(&Extent{Extent: e}))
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
