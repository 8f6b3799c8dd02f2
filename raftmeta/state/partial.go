package state

import (
	"bytes"
	"errors"

	"github.com/google/btree"

	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// ErrUnknown means that a Partial does not have a record that decides the reply.
var ErrUnknown = errors.New("the record is not known here")

// XattrsBundled bounds the extended attributes that InodeRecords includes, bytes.
const XattrsBundled = 4 << 10

// parentsBundled is the largest number of names whose directories InodeRecords includes.
const parentsBundled = 64

// Partial holds some of the cluster's records: those that a mount may use under its leases. It can
// be read with a [View], and Apply changes it by the same rules as the cluster's state. Where the
// reply depends on a record that is missing, both return ErrUnknown. That is different from a
// record that does not exist in the cluster.
//
// A Partial is not safe for concurrent use.
type Partial struct {
	// inodes and names have records decoded, because every call of a program needs some of these.
	// All other records are in tree.
	inodes map[fs.Ino]*record.Inode
	names  map[fs.Ino]*names // by directory; see partial_names.go
	tree   record.BTree[packed]
	files  map[fs.Ino]*fileMap // has every file with extents here
	bytes  int64               // of memory for inodes and tree, roughly

	namesBytes int64 // the same for the entries of names
	absent     int   // how many of these do not exist

	inlineMax uint64 // see namespace; it makes no difference for what readers get

	// rules and refs are empty except during run. They stay, because making them would take as long
	// as most operations do.
	rules posix.Namespace
	refs  *blobRefs
}

// recordOverhead is roughly how much memory a record needs besides its key and value, bytes.
const recordOverhead = 64

// inodeBytes is roughly how much memory an inode needs besides its target, bytes.
const inodeBytes = 256

// dirBytes and fileBytes are roughly the memory of a names and a fileMap without their entries.
const dirBytes, fileBytes = 256, 96

// packed is a key and its value in one slice, without spare room: a mount has very many records.
type packed struct {
	data []byte
	n    uint32 // length of the key
}

func pack(key, value []byte) packed {
	data := make([]byte, len(key)+len(value))
	copy(data[copy(data, key):], value)
	return packed{data, uint32(len(key))}
}

// onlyKey returns what a record is searched by.
func onlyKey(key []byte) packed { return packed{key, uint32(len(key))} }

func (r packed) less(s packed) bool { return bytes.Compare(r.key(), s.key()) < 0 }

func (r packed) key() []byte { return r.data[:r.n:r.n] }

func (r packed) value() []byte { return r.data[r.n:] }

// NewPartial returns a Partial without records.
func NewPartial() *Partial {
	p := &Partial{inodes: map[fs.Ino]*record.Inode{}, names: map[fs.Ino]*names{}, tree: btree.NewG(32, packed.less),
		files: map[fs.Ino]*fileMap{}, refs: newBlobRefs(nil)}
	p.rules = posix.NewNamespace(p, mountLedger{p.refs})
	p.rules.HasOrder, p.refs.kv = false, p.rules.KV
	p.rules.LacksParents = func(ino fs.Ino) bool { return p.checkKnown(record.ParentKey(ino, 0)) != nil }
	return p
}

// Bytes returns roughly how much memory the records take.
func (p *Partial) Bytes() int64 {
	return p.bytes + p.namesBytes + int64(len(p.names))*dirBytes + int64(len(p.files))*fileBytes
}

func (p *Partial) put(r packed) {
	old, replaced := p.tree.ReplaceOrInsert(r)
	p.bytes += int64(len(r.data) - len(old.data))
	if !replaced {
		p.bytes += recordOverhead
	}
}

func (p *Partial) remove(key []byte) {
	if old, ok := p.tree.Delete(onlyKey(key)); ok {
		p.bytes -= int64(len(old.data)) + recordOverhead
	}
}

// setInode adds or replaces an inode, which belongs to p from now on.
func (p *Partial) setInode(i *record.Inode) {
	i.Dirty, i.Touched = false, false
	if old := p.inodes[i.Ino]; old != nil {
		*old = *i // a target never changes
		return
	}
	p.inodes[i.Ino] = i
	p.bytes += inodeBytes + int64(len(i.Target))
}

func (p *Partial) removeInode(ino fs.Ino) {
	if old := p.inodes[ino]; old != nil {
		delete(p.inodes, ino)
		p.bytes -= inodeBytes + int64(len(old.Target))
	}
}

// CopyInode returns a copy of an inode; ErrUnknown if it is not here.
func (p *Partial) CopyInode(ino fs.Ino) (*record.Inode, error) {
	i := p.inodes[ino]
	if i == nil {
		return nil, ErrUnknown
	}
	c := *i
	return &c, nil
}

// Get implements [Reader]. Inodes are read with ReadInode instead.
func (p *Partial) Get(key []byte) ([]byte, error) {
	if key[0] == record.KeyName {
		return p.getName(key)
	}
	if it, ok := p.tree.Get(onlyKey(key)); ok {
		return it.value(), nil
	}
	return nil, p.checkKnown(key)
}

// Scan implements [Reader], for keys of one inode.
func (p *Partial) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if from[0] == record.KeyExtent {
		ino, err := record.KeyNumber(from, 1)
		if err != nil {
			return err
		}
		return p.scanExtents(fs.Ino(ino), from, to, fn)
	}
	if err := p.checkKnown(from); err != nil {
		return err
	}
	p.ascendRange(onlyKey(from), onlyKey(to), func(r packed) bool { return fn(r.key(), r.value()) })
	return nil
}

// checkKnown returns ErrUnknown if a key that is not here may exist in the cluster.
func (p *Partial) checkKnown(key []byte) error {
	number, err := record.KeyNumber(key, 1)
	if err != nil {
		return err
	}
	ino := fs.Ino(number)
	known := false
	switch key[0] {
	case record.KeyXattr, record.KeyParent, record.KeyExtent:
		i := p.inodes[ino]
		switch {
		case i == nil:
		case key[0] == record.KeyXattr:
			known = i.XattrBytes == 0 || i.XattrBytes <= XattrsBundled && (isPublicXattr(string(key[9:])) || p.hasAllXattrs(i))
		case key[0] == record.KeyParent:
			known = i.Nlink <= 1 || i.IsDir() || p.hasParents(ino)
		case i.Used == 0:
			known = true
		default: // is the last byte known that the extent would have?
			end, err := record.KeyNumber(key, 9)
			known = err == nil && end > 0 && p.files[ino].knownUntil(end-1) >= end
		}
	}
	if !known {
		return ErrUnknown
	}
	return nil
}

// hasParents reports whether the parent directories of a file with hard links are here: all or
// none.
func (p *Partial) hasParents(ino fs.Ino) (found bool) {
	prefix := record.Key1(record.KeyParent, uint64(ino))
	p.ascendRange(onlyKey(prefix), onlyKey(record.PrefixEnd(prefix)), func(packed) bool {
		found = true
		return false
	})
	return found
}

// hasAllXattrs is false if the leader has left out extended attributes that a Squash may not read.
func (p *Partial) hasAllXattrs(i *record.Inode) bool {
	prefix, sum := record.Key1(record.KeyXattr, uint64(i.Ino)), 0
	p.ascendRange(onlyKey(prefix), onlyKey(record.PrefixEnd(prefix)), func(r packed) bool {
		var x record.Xattr
		if record.Decode(r.value(), &x) == nil {
			sum += len(r.key()) - len(prefix) + len(x.Value)
		}
		return true
	})
	return uint64(sum) == i.XattrBytes
}

// Set implements [KV].
func (p *Partial) Set(key, value []byte) error {
	if key[0] == record.KeyName {
		return p.storeName(key, value)
	}
	p.put(pack(key, value))
	return nil
}

// Delete implements [KV]. A name stays known as one that does not exist.
func (p *Partial) Delete(key []byte) error {
	if key[0] == record.KeyName {
		return p.storeName(key, nil)
	}
	p.remove(key)
	return nil
}

// Learn adds records that the cluster has sent, if wanted returns true for their inode. The records
// of an inode replace those that are here, unless their Version is older. A name that is known already
// stays as it is.
func (p *Partial) Learn(records []fs.Record, wanted func(ino fs.Ino, name bool) bool) error {
	contents := &contents{map[fs.Ino]*fs.Layout{}, map[fs.BlobID]fs.BlobInfo{}}
	defer contents.learn(p)
	var learned fs.Ino // the last inode that was stored; its other records come next
	for _, r := range records {
		if r.Key[0] == record.KeyBlob {
			if err := contents.addBlob(r); err != nil {
				return err
			}
			continue
		}
		ino, err := record.KeyNumber(r.Key, 1)
		if err != nil || len(r.Value) == 0 {
			return record.Corrupt("a record with the key %x and %d bytes cannot be kept", r.Key, len(r.Value))
		}
		// An earlier version of the leader sends extents without their inode, whose Version may differ.
		ofInode := r.Key[0] == record.KeyXattr || r.Key[0] == record.KeyParent || r.Key[0] == record.KeyExtent
		if ofInode && fs.Ino(ino) != learned || !wanted(fs.Ino(ino), r.Key[0] == record.KeyName) {
			continue
		}
		switch r.Key[0] {
		case record.KeyName:
			if _, known := p.names[fs.Ino(ino)].find(string(r.Key[9:])); known {
				continue
			}
		case record.KeyInode:
			i := &record.Inode{}
			if err := record.Decode(r.Value, i); err != nil {
				return err
			}
			if i.Ino != fs.Ino(ino) {
				return record.Corrupt("the record of inode %d is for inode %d", ino, i.Ino)
			}
			old := p.inodes[i.Ino]
			if old != nil && old.Version > i.Version {
				continue
			}
			if old == nil || old.Version != i.Version {
				p.ForgetLayout(i.Ino)
			}
			p.forgetKinds(r.Key[1:9], record.KeyXattr, record.KeyParent)
			p.setInode(i)
			learned = i.Ino
			continue
		case record.KeyXattr, record.KeyParent:
		case record.KeyExtent:
			if err := contents.addExtent(fs.Ino(ino), r); err != nil {
				return err
			}
			continue
		default:
			return record.Corrupt("a record of kind %c cannot be kept", r.Key[0])
		}
		if err := p.Set(r.Key, r.Value); err != nil {
			return err
		}
	}
	return nil
}

// Has reports whether the attributes of an inode are here.
func (p *Partial) Has(ino fs.Ino) bool { return p.inodes[ino] != nil }

// MayHaveXattrs reports whether an inode has extended attributes, or may have some.
func (p *Partial) MayHaveXattrs(ino fs.Ino) bool {
	i := p.inodes[ino]
	return i == nil || i.XattrBytes > 0
}

// Attr returns the attributes of an inode, and false if they are not here.
func (p *Partial) Attr(ino fs.Ino) (fs.Attr, bool) {
	if i := p.inodes[ino]; i != nil {
		return i.Attr, true
	}
	return fs.Attr{}, false
}

// LearnAttr replaces the attributes of an inode whose record is here. The caller knows that nothing
// else in the record has changed.
func (p *Partial) LearnAttr(a *fs.Attr) {
	if i := p.inodes[a.Ino]; i != nil {
		i.Attr = *a
	}
}

// Forget removes everything that is known of an inode.
func (p *Partial) Forget(ino fs.Ino) {
	p.ForgetLayout(ino)
	p.forgetKinds(record.InodeKey(ino)[1:], record.KeyXattr, record.KeyParent)
	p.forgetNames(ino)
	p.removeInode(ino)
}

// forgetKinds removes all records of some kinds of one inode, whose encoded number is given.
func (p *Partial) forgetKinds(number []byte, kinds ...byte) {
	var found [][]byte
	for _, kind := range kinds {
		prefix := append([]byte{kind}, number...)
		p.ascendRange(onlyKey(prefix), onlyKey(record.PrefixEnd(prefix)), func(r packed) bool {
			found = append(found, r.key())
			return true
		})
	}
	for _, key := range found {
		p.remove(key)
	}
}

// ascendRange calls fn for the records in [from, to), without allocating; see record.BTree.
//
//go:noinline
func (p *Partial) ascendRange(from, to packed, fn func(packed) bool) {
	p.tree.(*btree.BTreeG[packed]).AscendRange(from, to, fn)
}
