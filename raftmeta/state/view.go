package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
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
		info, ok, err := v.Blob(e.Blob)
		if err != nil {
			return err
		}
		if !ok {
			return record.Corrupt("an extent refers to blob %v, which is not in the blob table", e.Blob)
		}
		l.Blobs = append(l.Blobs, info)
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
		return v.trashState(ino)
	}
	if after, ok := strings.CutPrefix(name, fs.XattrTrashDeleters); ok && v.snapshot == fs.Trash && i.IsDir() {
		return v.deleters(ino, after)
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

// ParentDirs returns the directories that hold a name of an inode, by number. For an orphan it returns
// the directory that held its last name. The root has none, and an O_TMPFILE inode may have none.
func (v View) ParentDirs(ino fs.Ino) ([]fs.Ino, error) {
	i, err := v.inode(ino)
	if err != nil {
		return nil, err
	}
	return v.ancestry().Parents(i)
}

// Within reports whether an inode is top or lies below it by any of its names. An orphan lies where
// its last name was. It is false for an inode that does not exist. The search looks at no more than
// AncestorsMax inodes.
func (v View) Within(ino, top fs.Ino) (bool, error) { return v.ancestry().Within(ino, top) }

// Ancestors returns the directories above an inode by one of its names, from its parent up to the
// root. The root itself has none. An inode without a name is ErrNotExist, unless it has entries.
func (v View) Ancestors(ino fs.Ino) ([]fs.Ino, error) {
	i, err := v.inode(ino)
	if err != nil {
		return nil, err
	}
	if i.Nlink == 0 && i.Entries == 0 {
		return nil, fmt.Errorf("inode %d has no name: %w", ino, fs.ErrNotExist)
	}
	var list []fs.Ino
	for i.Ino != fs.RootIno {
		parents, err := v.ancestry().Parents(i)
		if err != nil {
			return nil, err
		}
		if len(parents) == 0 || len(list) >= record.AncestorsMax {
			return nil, record.Corrupt("the path from inode %d to the root ends at inode %d after %d steps",
				ino, i.Ino, len(list))
		}
		list = append(list, parents[0])
		if i, err = v.dir(parents[0]); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// Move says what a rename changes for the files below the directories that it moves.
type Move struct {
	Leaves      []fs.Ino  // the directories that are no longer above them
	StartsTrash bool      // the trash was off at the old place, and is on at the new one
	Closings    []Closing // one for each directory
}

// MoveBy returns the effect of a rename. It leaves errors to the rename itself.
func (v View) MoveBy(op *fs.Rename) (m Move) {
	v.addMove(&m, op.Parent, op.Name, op.NewParent)
	if op.Flags&fs.RenameExchange != 0 {
		v.addMove(&m, op.NewParent, op.NewName, op.Parent)
	}
	return m
}

func (v View) addMove(m *Move, from fs.Ino, name string, to fs.Ino) {
	parent, err1 := v.Getattr(from)
	a, err2 := v.Lookup(from, name)
	if cmp.Or(err1, err2) != nil || !a.IsDir() || parent.Nlink == 0 { // no other mount works in a staged tree
		return
	}
	before, _ := v.Ancestors(a.Ino)
	after, _ := v.Ancestors(to)
	stays := func(dir fs.Ino) bool { return dir == to || slices.Contains(after, dir) }
	m.Leaves = append(m.Leaves, slices.DeleteFunc(before, stays)...)
	m.Closings = append(m.Closings, Closing{dir: from, into: to})
	old, _ := record.TrashTime(v.r, from, v.ancestry().Inode)
	now, _ := record.TrashTime(v.r, to, v.ancestry().Inode)
	m.StartsTrash = m.StartsTrash || old == 0 && now > 0
}

// Path returns a path of an inode from the root, "/" for the root itself. It may read whole
// directories, so it is only for operators.
func (v View) Path(ino fs.Ino) (string, error) {
	parents, err := v.Ancestors(ino)
	if err != nil {
		return "", err
	}
	path := ""
	for _, parent := range parents {
		name, err := v.nameIn(parent, ino)
		if err != nil {
			return "", err
		}
		path, ino = "/"+name+path, parent
	}
	return cmp.Or(path, "/"), nil
}

// HintedName returns a name of an inode in a directory, or "" if only a scan can find it.
func (v View) HintedName(dir, ino fs.Ino) (string, error) {
	i, err := v.namedInode(ino)
	if err != nil {
		return "", err
	}
	if i.Nlink == 0 {
		return "", fmt.Errorf("directory %d has been removed: %w", ino, fs.ErrNotExist)
	}
	return i.HintedName(v.r, dir)
}

func (v View) nameIn(dir, ino fs.Ino) (string, error) {
	name, err := v.HintedName(dir, ino)
	if err != nil || name != "" {
		return name, err
	}
	prefix := record.Key1(record.KeyCookie, uint64(dir))
	err = record.Scan(v.r, prefix, record.PrefixEnd(prefix), func(_, value []byte) (bool, error) {
		var e record.Entry
		err := record.Decode(value, &e)
		if e.Ino == ino {
			name = e.Name
		}
		return name == "", err
	})
	if err != nil || name != "" {
		return name, err
	}
	return "", record.Corrupt("inode %d has no name in directory %d", ino, dir)
}

func (v View) ancestry() record.Ancestry {
	return record.Ancestry{R: v.r, Gaps: v.snapshot == fs.Trash,
		Inode: func(ino fs.Ino) (*record.Inode, error) { return record.ReadInode(v.r, ino) }}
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

// FilesUsing returns the paths of files that need one of the given blobs, at most limit. It reads
// all extents, so it is only for operators.
func (v View) FilesUsing(blobs []fs.BlobID, limit int) ([]string, error) {
	wanted := make(map[fs.BlobID]bool, len(blobs))
	for _, id := range blobs {
		wanted[id] = true
	}
	var found []fs.Ino
	err := record.Each(v.r, record.KeyExtent, nil, func(key, value []byte) (bool, error) {
		e, err := record.DecodeExtent(key, value)
		if err != nil || !wanted[e.Blob] {
			return true, err
		}
		ino, err := record.KeyNumber(key, 1)
		if len(found) == 0 || found[len(found)-1] != fs.Ino(ino) {
			found = append(found, fs.Ino(ino))
		}
		return len(found) < limit, err
	})
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, ino := range found {
		path, err := v.Path(ino)
		if errors.Is(err, fs.ErrNotExist) {
			path, err = v.describeDeleted(ino)
		}
		if err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// MappedExtent is an extent, with the file that it belongs to and the blob that has its bytes.
type MappedExtent struct {
	Ino fs.Ino
	fs.Extent
	Stored *BlobRecord // shared by extents of one reply; nil for an inline extent
}

// MappedExtents returns at most limit extents, in the order of inodes and offsets, of all files. It
// begins behind the extent of the file ino that ends at past. Files in the trash are left out,
// because fs.Remap does not change them.
func (v View) MappedExtents(ino fs.Ino, past uint64, limit int) ([]MappedExtent, error) {
	var list []MappedExtent
	blobs := map[fs.BlobID]*BlobRecord{}
	last, kept := uint64(0), false
	err := record.Each(v.r, record.KeyExtent, record.ExtentKey(ino, past), func(key, value []byte) (bool, error) {
		of, err := record.KeyNumber(key, 1)
		if err == nil && of != last {
			last = of
			kept, err = record.Has(v.r, record.KeptKey(fs.Ino(of)))
		}
		if err != nil || kept {
			return true, err
		}
		e, err := record.DecodeExtent(key, value)
		if err != nil {
			return false, err
		}
		m := MappedExtent{Ino: fs.Ino(of), Extent: e}
		if !e.Inline() {
			if m.Stored = blobs[e.Blob]; m.Stored == nil {
				b, ok, err := v.BlobRecord(e.Blob)
				if err == nil && !ok {
					err = record.Corrupt("inode %d has an extent in blob %v, which is not in the blob table", of, e.Blob)
				}
				if err != nil {
					return false, err
				}
				m.Stored = &b
				blobs[e.Blob] = m.Stored
			}
		}
		list = append(list, m)
		return len(list) < limit, nil
	})
	return list, err
}

// CanRemap reports whether the feature level of the cluster allows fs.Remap.
func (v View) CanRemap() (bool, error) {
	level, err := v.Level()
	return level >= record.LevelPlacement, err
}
