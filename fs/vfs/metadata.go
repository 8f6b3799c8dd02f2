package vfs

import (
	"bytes"
	"context"

	"dfs/fs"
)

// Metadata is what a file gets in the same transaction that makes it, or its new content, visible.
// So nobody sees the one without the other, and a refused change leaves neither.
type Metadata struct {
	// Xattrs returns the extended attributes to change. now is the time of the transaction, and so
	// the file's next ctime. It may be called more than once, and may be nil.
	Xattrs func(now fs.Time) []Xattr
	// Attr is applied after them. Its Ino and Time are ignored, and it must not set the size.
	Attr fs.Setattr
}

// Xattr is a change of an extended attribute.
type Xattr struct {
	Name   string
	Value  []byte
	Remove bool // fails with ErrNoXattr if it is missing, unless it is an ACL
}

// ops returns the operations that give an inode the metadata.
func (m *Metadata) ops(ino fs.Ino, now fs.Time) (ops []fs.Op) {
	if m.Xattrs != nil {
		for _, x := range m.Xattrs(now) {
			ops = append(ops, x.op(ino, now))
		}
	}
	if set := m.Attr; set.Set != 0 {
		set.Ino, set.Time = ino, now
		ops = append(ops, &set)
	}
	return ops
}

func (x *Xattr) op(ino fs.Ino, now fs.Time) fs.Op {
	if x.Remove {
		return &fs.Removexattr{Ino: ino, Name: x.Name, Time: now}
	}
	return &fs.Setxattr{Ino: ino, Name: x.Name, Value: bytes.Clone(x.Value), Time: now}
}

// CreateWith is LinkWith for a new directory or symlink. The caller sets Type, Mode and Target of
// op.
func (ns namespace) CreateWith(ctx context.Context, to NewName, op fs.Create,
	m Metadata) (made fs.Attr, dirs []fs.Attr, err error) {
	ctx = ns.client.Begin(ctx)
	ops, parent, err := ns.createDirs(ctx, &to)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	op.Parent, op.Name = parent, to.Name
	if err := ns.fillCreate(ctx, to.Maker, &op); err != nil {
		return fs.Attr{}, nil, err
	}
	done, _, err := ns.client.Acquire(ctx, to.Parent) // nobody has a lease on the new inodes
	if err != nil {
		return fs.Attr{}, nil, err
	}
	defer done()
	results, err := ns.writer.DoAcquired(ctx, append(append(ops, &op), m.ops(op.Ino, op.Time)...)...)
	if err != nil {
		return fs.Attr{}, nil, err
	}
	return results[len(results)-1].Attr, to.created(results), nil
}
