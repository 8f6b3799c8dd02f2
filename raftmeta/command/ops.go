package command

import (
	"fmt"
	"reflect"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
)

type opKind uint8

// opTypes has the type of each kind of operation. Kinds are stored on disk, so their numbers must
// not change.
var opTypes = []reflect.Type{
	1:  reflect.TypeFor[fs.Create](),
	2:  reflect.TypeFor[fs.Link](),
	3:  reflect.TypeFor[fs.Unlink](),
	4:  reflect.TypeFor[fs.Rmdir](),
	5:  reflect.TypeFor[fs.Rename](),
	6:  reflect.TypeFor[fs.Setattr](),
	7:  reflect.TypeFor[fs.Write](),
	8:  reflect.TypeFor[fs.Allocate](),
	9:  reflect.TypeFor[fs.Clone](),
	10: reflect.TypeFor[fs.Setxattr](),
	11: reflect.TypeFor[fs.Removexattr](),
	12: reflect.TypeFor[fs.Check](),
	13: reflect.TypeFor[fs.UpdateAtime](),
	14: reflect.TypeFor[fs.Remap](),
	15: reflect.TypeFor[fs.RemoveTree](),
	16: reflect.TypeFor[fs.HoldSnapshot](),
	17: reflect.TypeFor[fs.Announce](),
	18: reflect.TypeFor[fs.KeepContent](),
	19: reflect.TypeFor[fs.CheckName](),
	20: reflect.TypeFor[fs.EmptyTrash](),
	21: reflect.TypeFor[fs.Promise](),
}

// OpTypes returns the struct types of all operations, for tests that must cover each of them.
func OpTypes() []reflect.Type { return slices.Clone(opTypes[1:]) }

func kindOf(op fs.Op) opKind { return opKind(kindIn(opTypes, op)) }

func newOp(k opKind) fs.Op { return newOfKind[fs.Op](opTypes, int(k)) }

// WireOp encodes or decodes an operation.
func WireOp(c *wire.Coder, p *fs.Op) {
	var k opKind
	if !c.Decoding() {
		k = kindOf(*p)
	}
	wire.Uint(c, &k)
	if c.Decoding() {
		if *p = newOp(k); *p == nil {
			c.Fail(fmt.Errorf("operation kind %d: %w", k, ErrUnknown))
			return
		}
	}
	switch o := (*p).(type) {
	case *fs.Create:
		wireName(c, &o.Parent, &o.Name)
		wire.Uint(c, &o.Ino)
		wire.Uint(c, &o.Type)
		wire.Uint(c, &o.Mode)
		wire.Uint(c, &o.UID)
		wire.Uint(c, &o.GID)
		wire.Uint(c, &o.Rdev)
		c.String(&o.Target)
		wire.Int(c, &o.Time)
		c.Bool(&o.Pin)
		wire.Uint(c, &o.Near)
		wire.Uint(c, &o.Umask)
	case *fs.Link:
		wire.Uint(c, &o.Ino)
		wireName(c, &o.Parent, &o.Name)
		wire.Int(c, &o.Time)
	case *fs.Unlink:
		wireName(c, &o.Parent, &o.Name)
		wire.Int(c, &o.Time)
	case *fs.Rmdir:
		wireName(c, &o.Parent, &o.Name)
		wire.Int(c, &o.Time)
	case *fs.RemoveTree:
		wireRemoveTree(c, o)
	case *fs.Rename:
		wireName(c, &o.Parent, &o.Name)
		wireName(c, &o.NewParent, &o.NewName)
		wire.Uint(c, &o.Flags)
		wire.Int(c, &o.Time)
	case *fs.Setattr:
		wire.Uint(c, &o.Ino)
		wire.Uint(c, &o.Set)
		wire.Uint(c, &o.Mode)
		wire.Uint(c, &o.UID)
		wire.Uint(c, &o.GID)
		c.Uint64(&o.Size)
		wire.Int(c, &o.Atime)
		wire.Int(c, &o.Mtime)
		wire.Int(c, &o.Time)
		c.Bool(&o.KillPriv)
	case *fs.Write:
		wire.Uint(c, &o.Ino)
		wire.Slice(c, &o.Extents, WireExtent)
		wire.Int(c, &o.Time)
		c.Bool(&o.KillPriv)
	case *fs.Allocate:
		wire.Uint(c, &o.Ino)
		c.Uint64(&o.Off)
		c.Uint64(&o.Len)
		wire.Uint(c, &o.Mode)
		c.Bool(&o.KeepSize)
		wire.Int(c, &o.Time)
		c.Bool(&o.KillPriv)
	case *fs.Clone:
		wire.Uint(c, &o.Src)
		c.Uint64(&o.SrcOff)
		wire.Uint(c, &o.Dst)
		c.Uint64(&o.DstOff)
		c.Uint64(&o.Len)
		wire.Int(c, &o.Time)
		c.Bool(&o.KillPriv)
	case *fs.Setxattr:
		wire.Uint(c, &o.Ino)
		c.String(&o.Name)
		c.Blob(&o.Value)
		wire.Uint(c, &o.Flags)
		wire.Int(c, &o.Time)
		c.Bool(&o.KillSetgid)
	case *fs.Removexattr:
		wire.Uint(c, &o.Ino)
		c.String(&o.Name)
		wire.Int(c, &o.Time)
	case *fs.Check:
		wire.Uint(c, &o.Ino)
		c.Uint64(&o.Version)
	case *fs.CheckName:
		wireName(c, &o.Parent, &o.Name)
		wire.Uint(c, &o.Ino)
	case *fs.UpdateAtime:
		wire.Uint(c, &o.Ino)
		wire.Int(c, &o.Seen)
		wire.Int(c, &o.Time)
	case *fs.EmptyTrash:
		wire.Uint(c, &o.Dir)
		wire.Uint(c, &o.Owner)
		wire.Int(c, &o.Time)
	case *fs.HoldSnapshot:
		wire.Uint(c, &o.Ino)
		wire.Int(c, &o.Time)
	case *fs.Announce:
		wire.Uint(c, &o.Ino)
		c.Uint64(&o.Length)
		wire.Uint(c, &o.Replaces)
		c.Bool(&o.Part)
	case *fs.Promise:
		wire.Uint(c, &o.Ino)
		c.Uint64(&o.Bytes)
		c.Uint64(&o.End)
	case *fs.KeepContent:
		wire.Uint(c, &o.Ino)
		wireName(c, &o.Parent, &o.Name)
		wire.Uint(c, &o.Copy)
		wire.Int(c, &o.Time)
		c.Bool(&o.Large)
	case *fs.Remap:
		wire.Uint(c, &o.Ino)
		wire.Slice(c, &o.From, WireExtent)
		WireBlobID(c, &o.Blob)
		c.Uint64(&o.BlobOff)
	default:
		panic(fmt.Sprintf("command: no codec for %T", o))
	}
	c.EndTags()
}

func wireName(c *wire.Coder, dir *fs.Ino, name *string) {
	wire.Uint(c, dir)
	c.String(name)
}
