package state

import (
	"bytes"
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// InodeRecords returns the records of an inode for [Partial.Learn]: its attributes, and its
// extended attributes and parent directories unless these are many.
func (v View) InodeRecords(ino fs.Ino) ([]fs.Record, error) {
	if v.snapshot != 0 {
		return nil, nil // a mount would take them for the present ones
	}
	i, err := record.ReadInode(v.r, ino)
	if i == nil {
		return nil, err
	}
	list := []fs.Record{{Key: record.InodeKey(ino), Value: record.ForMount(i)}}
	for _, kind := range []struct {
		byte
		wanted   bool
		forMount func(value []byte) ([]byte, error)
	}{
		{record.KeyXattr, i.XattrBytes > 0 && i.XattrBytes <= XattrsBundled, record.StoredForMount[record.Xattr]},
		{record.KeyParent, !i.IsDir() && i.Nlink > 1 && i.Nlink <= parentsBundled, record.StoredForMount[record.ParentCount]},
	} {
		if !kind.wanted {
			continue
		}
		prefix := record.Key1(kind.byte, uint64(ino))
		err := record.Scan(v.r, prefix, record.PrefixEnd(prefix), func(key, value []byte) (_ bool, err error) {
			value, err = kind.forMount(value)
			list = append(list, fs.Record{Key: bytes.Clone(key), Value: value})
			return true, err
		})
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

// NameRecord returns the record of a name for [Partial.Learn], none if the name does not exist.
func (v View) NameRecord(dir fs.Ino, name string) ([]fs.Record, error) {
	if v.snapshot != 0 {
		return nil, nil
	}
	key := record.NameKey(dir, name)
	value, err := v.r.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	if value, err = record.StoredForMount[record.Dentry](value); err != nil {
		return nil, err
	}
	return []fs.Record{{Key: key, Value: value}}, nil
}

// The cluster sends the extents of small files together with their attributes, so that a mount can
// read these files without another call.
const (
	extentsBundled = 4       // extents of a file
	inlineBundled  = 8 << 10 // bytes of inline data in them
)

// ExtentRecords returns the records of all extents of a file, and of their blobs, for
// [Partial.Learn]. It returns none if they are many. Files with inline data are included only if
// withData is true.
func (v View) ExtentRecords(ino fs.Ino, withData bool) ([]fs.Record, error) {
	i, err := record.ReadInode(v.r, ino)
	if err != nil || i == nil || i.Type != fs.TypeRegular || i.Used == 0 {
		return nil, err
	}
	var list []fs.Record
	var blobs []fs.BlobID
	left := inlineBundled
	if !withData {
		left = 0
	}
	first, last := record.Key1(record.KeyExtent, uint64(ino)), record.After(record.ExtentKey(ino, i.Size))
	few := true
	err = record.Scan(v.r, first, last, func(key, value []byte) (bool, error) {
		e, err := record.DecodeExtent(key, value)
		if err != nil {
			return false, err
		}
		if left -= len(e.Data); left < 0 || len(list) == extentsBundled {
			few = false
			return false, nil
		}
		if !e.Inline() {
			blobs = append(blobs, e.Blob)
		}
		value, err = record.StoredForMount[record.Extent](value)
		list = append(list, fs.Record{Key: bytes.Clone(key), Value: value})
		return true, err
	})
	if err != nil || !few {
		return nil, err
	}
	for _, id := range blobs {
		key := record.BlobKey(record.KeyBlob, id)
		value, err := v.r.Get(key)
		if err != nil {
			return nil, err
		}
		if value == nil {
			return nil, record.Corrupt("an extent refers to blob %v, which is not in the blob table", id)
		}
		var b BlobRecord
		if err := record.Decode(value, &b); err != nil {
			return nil, err
		}
		// Older mounts cannot decode a value with a class, but read only the first byte of this key.
		list = append(list, fs.Record{Key: append(key, b.Class()...), Value: record.ForMount(&b)})
	}
	return list, nil
}

// contents collects the complete layouts of files from their records.
type contents struct {
	files map[fs.Ino]*fs.Layout
	blobs map[fs.BlobID]fs.BlobInfo
}

func (c *contents) addBlob(r fs.Record) error {
	var b BlobRecord
	if err := record.Decode(r.Value, &b); err != nil {
		return err
	}
	if class, ok := bytes.CutPrefix(r.Key, record.BlobKey(record.KeyBlob, b.ID)); ok {
		b.WantedClass = string(class)
	}
	c.blobs[b.ID] = b.BlobInfo
	return nil
}

func (c *contents) addExtent(ino fs.Ino, r fs.Record) error {
	e, err := record.DecodeExtent(r.Key, r.Value)
	if err != nil {
		return err
	}
	l := c.files[ino]
	if l == nil {
		l = &fs.Layout{Attr: fs.Attr{Ino: ino}}
		c.files[ino] = l
	}
	l.Extents = append(l.Extents, e)
	return nil
}

// learn adds the layouts of those files to a Partial of which it knows none.
func (c *contents) learn(p *Partial) {
	for ino, l := range c.files {
		if p.files[ino] != nil || p.inodes[ino] == nil {
			continue
		}
		for _, e := range l.Extents {
			if b, ok := c.blobs[e.Blob]; ok {
				l.Blobs = append(l.Blobs, b)
			}
		}
		p.LearnLayout(0, math.MaxUint64, l)
	}
}
