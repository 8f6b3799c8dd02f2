package delta

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// tree is a directory in one state, and all below it. After an error its methods return zero values.
type tree struct {
	*failure
	r      record.Reader
	top    fs.Ino
	inside map[fs.Ino]bool // caches the results of the method has, for directories
}

// openTree finds the top. It is 0 if the path is no directory.
func openTree(r record.Reader, path string, f *failure) *tree {
	t := &tree{failure: f, r: r, top: fs.RootIno, inside: map[fs.Ino]bool{}}
	if r == nil {
		t.r, t.top = record.NewMemory(), 0
	}
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		var e record.Dentry
		_, err := record.Get(t.r, record.NameKey(t.top, name), &e)
		if t.top = e.Ino; !t.ok(err) || e.Type != fs.TypeDir {
			t.top = 0
		}
	}
	return t
}

// inode returns a zero Inode if there is none.
func (t *tree) inode(ino fs.Ino) *record.Inode {
	if t.err == nil {
		if i, err := record.ReadInode(t.r, ino); t.ok(err) && i != nil {
			return i
		}
	}
	return &record.Inode{}
}

// isEmpty reports whether the top has no entries but the work directories of restores.
func (t *tree) isEmpty() bool {
	left := t.inode(t.top).Entries
	t.recordsNotIn(nil, record.NameKey(t.top, ".dfs-restore-"), func(_, _ []byte) { left-- })
	return left == 0
}

// has reports whether a path leads from the top to an inode.
func (t *tree) has(ino fs.Ino) bool {
	if in, known := t.inside[ino]; known || ino == t.top {
		return in || ino == t.top
	}
	i := t.inode(ino)
	in := t.parent(i) != 0
	if i.IsDir() {
		t.inside[ino] = in
	}
	return in
}

// parent returns a directory of the tree in which an inode has a name, or 0.
func (t *tree) parent(i *record.Inode) fs.Ino {
	if i.Nlink == 0 {
		return 0
	}
	dirs, err := record.Ancestry{R: t.r}.Parents(i, math.MaxInt)
	if n := slices.IndexFunc(dirs, t.has); t.ok(err) && n >= 0 {
		return dirs[n]
	}
	return 0
}

// file is an inode of any type with its extended attributes.
type file struct {
	*record.Inode
	xattrs map[string][]byte
	flags  []byte // nil: none
}

func (t *tree) file(ino fs.Ino) file {
	f := file{Inode: t.inode(ino)}
	if f.XattrBytes == 0 {
		return f
	}
	f.xattrs = map[string][]byte{}
	t.recordsNotIn(nil, record.Key1(record.KeyXattr, uint64(ino)), func(key, value []byte) {
		var x record.Xattr
		t.ok(record.Decode(value, &x))
		switch name := string(key[9:]); {
		case name == fs.XattrInodeFlags:
			if _, valid := fs.DecodeInodeFlags(x.Value); valid {
				f.flags = x.Value
			}
		case !strings.HasPrefix(name, fs.XattrRestorePrefix): // those have inode numbers of their own cluster
			f.xattrs[name] = x.Value
		}
	})
	return f
}

func (t *tree) blob(id fs.BlobID) fs.BlobInfo {
	var b record.BlobRecord
	if found, err := record.Get(t.r, record.BlobKey(record.KeyBlob, id), &b); t.ok(err) && !found {
		t.ok(record.Corrupt("an extent refers to blob %v, which is not in the blob table", id))
	}
	return b.BlobInfo
}

func (t *tree) entriesNotIn(other record.Reader, dir fs.Ino, fn func(fs.Name, record.Dentry)) {
	t.recordsNotIn(other, record.Key1(record.KeyName, uint64(dir)), func(key, value []byte) {
		var e record.Dentry
		if t.ok(record.Decode(value, &e)) {
			fn(fs.Name{Dir: dir, Name: string(key[9:])}, e)
		}
	})
}

// clipped is a Reader whose scans stop before a key.
type clipped struct {
	record.Reader
	end []byte
}

func (c clipped) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(c.end, to) < 0 {
		to = c.end
	}
	if bytes.Compare(from, to) >= 0 {
		return nil
	}
	return c.Reader.Scan(from, to, fn)
}

// withoutTail returns a Reader for the extents of one file, which hides those beyond its size.
func (t *tree) withoutTail(ino fs.Ino) record.Reader {
	return clipped{t.r, record.After(record.ExtentKey(ino, t.inode(ino).Size))}
}

func (t *tree) extentsNotIn(other record.Reader, ino fs.Ino, among []ends, fn func(fs.Extent)) {
	own := *t
	own.r = t.withoutTail(ino)
	for _, e := range among {
		from, to := record.After(record.ExtentKey(ino, e.From)), record.After(record.ExtentKey(ino, e.To))
		own.rangeNotIn(other, from, to, func(key, value []byte) {
			if x, err := record.DecodeExtent(key, value); t.ok(err) {
				fn(x)
			}
		})
	}
}

// uncovered returns the parts of x for which a file has no extent that matches. matches gets equal ranges.
func (t *tree) uncovered(ino fs.Ino, x fs.Extent, matches func(a, b fs.Extent) bool) (parts []fs.Extent) {
	at := x.Off
	t.ok(record.ScanExtents(t.withoutTail(ino), ino, x.Off, x.End(), func(own fs.Extent) (bool, error) {
		if own = own.Slice(x.Off, x.End()); matches(own, x.Slice(own.Off, own.End())) {
			if at < own.Off {
				parts = append(parts, x.Slice(at, own.Off))
			}
			at = own.End()
		}
		return true, nil
	}))
	if at < x.End() {
		parts = append(parts, x.Slice(at, x.End()))
	}
	return parts
}

// pageRecords is how many records are compared at once.
const pageRecords = 256

// recordsNotIn calls fn for the records with a prefix that another state lacks, or has with other values.
// other may be nil. fn may scan.
func (t *tree) recordsNotIn(other record.Reader, prefix []byte, fn func(key, value []byte)) {
	t.rangeNotIn(other, prefix, record.PrefixEnd(prefix), fn)
}

// rangeNotIn is recordsNotIn for the keys in [from, to).
func (t *tree) rangeNotIn(other record.Reader, from, to []byte, fn func(key, value []byte)) {
	for more := true; more && t.err == nil; {
		var page []record.Item
		t.ok(t.r.Scan(from, to, func(key, value []byte) bool {
			page = append(page, record.Item{Key: bytes.Clone(key), Value: record.PlainValue(value)})
			return len(page) < pageRecords
		}))
		if len(page) == 0 {
			return
		}
		from, more = record.After(page[len(page)-1].Key), len(page) == pageRecords
		if other != nil {
			t.ok(markEqual(page, other))
		}
		for _, it := range page {
			if !it.Gone && t.err == nil {
				fn(it.Key, it.Value)
			}
		}
	}
}

// markEqual sets Gone in the items that r has, too.
func markEqual(page []record.Item, r record.Reader) error {
	return r.Scan(page[0].Key, record.After(page[len(page)-1].Key), func(key, value []byte) bool {
		for bytes.Compare(page[0].Key, key) < 0 {
			page = page[1:]
		}
		_, value = record.SplitEra(value)
		page[0].Gone = bytes.Equal(page[0].Key, key) && bytes.Equal(page[0].Value, value)
		return true
	})
}

// ChangedInodes compares the records of all inodes, for Write. before may be nil.
func ChangedInodes(before, after record.Reader) (map[fs.Ino]bool, error) {
	changed, t := map[fs.Ino]bool{}, openTree(before, "", &failure{})
	t.recordsNotIn(after, []byte{record.KeyInode}, func(key, _ []byte) {
		ino, err := record.KeyNumber(key, 1)
		changed[fs.Ino(ino)] = t.ok(err)
	})
	return changed, t.err
}
