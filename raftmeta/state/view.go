package state

import (
	"fmt"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// layoutInlineMax bounds the inline data in one Layout result, in bytes. A result always has at
// least one extent.
const layoutInlineMax = 1 << 20

// View reads the state. It is as consistent as its Reader, which should be a snapshot. The caller
// owns the results. Errors wrap an fs sentinel; any other error means that the store is broken.
type View struct {
	clusterView
	snapshot fs.SnapshotID // if r is the tree of a snapshot; see View.at
}

// NewView returns a View of r.
func NewView(r Reader) View { return View{clusterView: clusterView{r}} }

func (v View) inode(ino fs.Ino) (*record.Inode, error) { return record.FindInode(v.r, ino) }

func (v View) dir(ino fs.Ino) (*record.Inode, error) {
	i, err := v.inode(ino)
	if err == nil && !i.IsDir() {
		err = fmt.Errorf("inode %d: %w", ino, fs.ErrNotDir)
	}
	return i, err
}

// Lookup returns the attributes of name in dir; see fs.Reader.
func (v View) Lookup(dir fs.Ino, name string) (fs.Attr, error) {
	if err := record.CheckName(name); err != nil {
		return fs.Attr{}, fmt.Errorf("look up %q: %w", name, err)
	}
	if v.snapshot == fs.Trash {
		return v.lookupDeleted(dir, name)
	}
	if _, err := v.dir(dir); err != nil {
		return fs.Attr{}, err
	}
	var d record.Dentry
	ok, err := record.Get(v.r, record.NameKey(dir, name), &d)
	if err != nil {
		return fs.Attr{}, err
	}
	if !ok {
		return fs.Attr{}, fmt.Errorf("look up %q in %d: %w", name, dir, fs.ErrNotExist)
	}
	a, err := v.named(d.Ino)
	v.mark(&a)
	return a, err
}

// Child returns the inode that a name means, or 0 if there is no such name or directory. Unlike
// Lookup, it reads only one record.
func (v View) Child(dir fs.Ino, name string) (fs.Ino, error) {
	if record.CheckName(name) != nil {
		return 0, nil
	}
	var d record.Dentry
	_, err := record.Get(v.r, record.NameKey(dir, name), &d)
	return d.Ino, err
}

// named is Getattr for an inode that another record refers to.
func (v View) named(ino fs.Ino) (fs.Attr, error) {
	i, err := v.namedInode(ino)
	if err != nil {
		return fs.Attr{}, err
	}
	return i.Attr, nil
}

func (v View) namedInode(ino fs.Ino) (*record.Inode, error) {
	i, err := record.ReadInode(v.r, ino)
	if err == nil && i == nil {
		err = record.Corrupt("inode %d is missing, but another record refers to it", ino)
	}
	return i, err
}

// Getattr returns an inode's attributes; see fs.Reader.
func (v View) Getattr(ino fs.Ino) (fs.Attr, error) {
	i, err := v.inode(ino)
	if err != nil {
		return fs.Attr{}, err
	}
	v.mark(&i.Attr)
	return i.Attr, nil
}

// Readdir lists entries; see fs.Reader.
func (v View) Readdir(dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	if limit < 1 || limit > fs.ReaddirMax {
		return fs.Listing{}, fmt.Errorf("list %d entries: %w", limit, fs.ErrInvalid)
	}
	if v.snapshot == fs.Trash {
		return v.listDeleted(dir, after, limit)
	}
	return v.listing(dir, func() ([]fs.Dirent, error) { return record.ReadEntries(v.r, dir, after, limit) })
}

// listing adds the attributes to the entries of a directory that read returns.
func (v View) listing(dir fs.Ino, read func() ([]fs.Dirent, error)) (fs.Listing, error) {
	d, err := v.dir(dir)
	if err != nil {
		return fs.Listing{}, err
	}
	list, err := read()
	if err != nil {
		return fs.Listing{}, fmt.Errorf("list directory %d: %w", dir, err)
	}
	for n := range list {
		i, err := v.namedInode(list[n].Attr.Ino)
		if err != nil {
			return fs.Listing{}, fmt.Errorf("list directory %d: %w", dir, err)
		}
		list[n].Attr, list[n].NoXattrs = i.Attr, v.snapshot != 0 && i.XattrBytes == 0
		v.mark(&list[n].Attr)
	}
	return fs.Listing{Entries: list, End: d.NextCookie}, nil
}

// Readlink returns a symlink's target; see fs.Reader.
func (v View) Readlink(ino fs.Ino) (string, error) {
	i, err := v.inode(ino)
	if err != nil {
		return "", err
	}
	if i.Type != fs.TypeSymlink {
		return "", fmt.Errorf("inode %d is not a symlink: %w", ino, fs.ErrInvalid)
	}
	return i.Target, nil
}

// Layout returns the extents and blobs of a range of a file; see fs.Reader. It stops after
// fs.LayoutMax extents or one MiB of inline data; More then says where to continue.
func (v View) Layout(ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return v.layout(ino, off, length, 0)
}

func (v View) layout(ino fs.Ino, off, length, needed uint64) (*fs.Layout, error) {
	i, err := v.inode(ino)
	if err != nil {
		return nil, err
	}
	if err := record.CheckRegular(i); err != nil {
		return nil, fmt.Errorf("layout of inode %d: %w", ino, err)
	}
	l := &fs.Layout{Attr: i.Attr}
	v.mark(&l.Attr)
	end := i.Size
	if off < end {
		end = off + min(length, end-off)
	}
	if off >= end {
		return l, nil
	}
	inline, spare := 0, 0
	err = i.ScanExtents(v.r, off, end, func(e fs.Extent) (bool, error) {
		if needed != 0 && e.Off >= needed {
			spare++
		}
		if spare > fs.LayoutSpare {
			l.More = e.Off
			return false, nil
		}
		if n := len(l.Extents); n == fs.LayoutMax || n > 0 && inline+len(e.Data) > layoutInlineMax {
			l.More = l.Extents[n-1].End()
			return false, nil
		}
		inline += len(e.Data)
		l.Extents = append(l.Extents, e)
		return true, nil
	})
	if err == nil {
		err = v.blobsOf(l)
	}
	if err != nil {
		return nil, fmt.Errorf("layout of inode %d: %w", ino, err)
	}
	return l, nil
}

// blobsOf adds the blobs that the extents of a layout refer to, each once.
func (v View) blobsOf(l *fs.Layout) error {
	seen := make(map[fs.BlobID]bool)
	for n := range l.Extents {
		e := &l.Extents[n]
		if e.Inline() || seen[e.Blob] {
			continue
		}
		seen[e.Blob] = true
		b, ok, err := v.BlobRecord(e.Blob)
		if err != nil {
			return err
		}
		if !ok {
			return record.Corrupt("an extent refers to blob %v, which is not in the blob table", e.Blob)
		}
		l.Blobs = append(l.Blobs, b.Info())
	}
	return nil
}

// Getxattr returns an extended attribute; see fs.Reader.
func (v View) Getxattr(ino fs.Ino, name string) ([]byte, error) {
	i, err := v.inode(ino)
	if err != nil {
		return nil, err
	}
	if v.snapshot == fs.Trash && name == fs.XattrTrashState && i.IsDir() {
		return v.trashState(i)
	}
	if after, ok := strings.CutPrefix(name, fs.XattrTrashDeleters); ok && v.snapshot == fs.Trash && i.IsDir() {
		return v.deletions(ino, after, trashDir.listedName)
	}
	if after, ok := strings.CutPrefix(name, fs.XattrTrashEarlier); ok && v.snapshot == fs.Trash && i.IsDir() {
		return v.deletions(ino, after, trashDir.earlierName)
	}
	var x record.Xattr
	ok := false
	if i.XattrBytes > 0 {
		ok, err = record.Get(v.r, record.XattrKey(ino, name), &x)
	}
	if err != nil {
		return nil, fmt.Errorf("xattr %q of inode %d: %w", name, ino, err)
	}
	if !ok {
		return nil, fs.ErrNoXattr // without details, which would cost more than the reply: "ls -l" asks twice for each file
	}
	return x.Value, nil
}

// Listxattr returns the names of the extended attributes, sorted; see fs.Reader.
func (v View) Listxattr(ino fs.Ino) ([]string, error) {
	i, err := v.inode(ino)
	if err != nil || i.XattrBytes == 0 {
		return nil, err
	}
	var names []string
	prefix := record.Key1(record.KeyXattr, uint64(ino))
	err = v.r.Scan(prefix, record.PrefixEnd(prefix), func(key, _ []byte) bool {
		if name := string(key[len(prefix):]); name != fs.XattrInodeFlags {
			names = append(names, name)
		}
		return true
	})
	return names, err
}

// Names lists at most limit entries of a directory, starting after a cookie. It fills in only Ino
// and Type of their Attr: unlike Readdir it does not read the inodes, and it does not check that
// dir is a directory.
func (v View) Names(dir fs.Ino, past fs.Cookie, limit int) ([]fs.Dirent, error) {
	list, err := record.ReadEntries(v.r, dir, past, limit)
	if err != nil {
		return nil, fmt.Errorf("list names in directory %d: %w", dir, err)
	}
	return list, nil
}
