package state_test

import (
	"errors"
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func setFlags(ino fs.Ino, f fs.InodeFlags) *fs.Setxattr {
	return &fs.Setxattr{Ino: ino, Name: fs.XattrInodeFlags, Value: f.Encode(), Flags: fs.XattrSetFlags, Time: 90}
}

// The operations are as a mount of an older version sends them, which does not know flags.
func TestFlags_ForbidChanges(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelSnapshots})
	c.ok(&fs.Create{Ino: 2, Parent: 1, Name: "dir", Type: fs.TypeDir})
	c.ok(&fs.Create{Ino: 3, Parent: 2, Name: "sub", Type: fs.TypeDir})
	c.file(4, "file")
	c.file(5, "other")
	c.ok(&fs.Create{Ino: 6, Parent: 2, Name: "inner", Type: fs.TypeRegular})
	inline := func(off uint64, data string) *fs.Write {
		return &fs.Write{Ino: 4, Extents: []fs.Extent{{Off: off, Len: uint64(len(data)), Data: []byte(data)}}}
	}
	c.ok(inline(0, "data"))
	c.ok(&fs.Setxattr{Ino: 4, Name: "user.x", Value: []byte("1")})
	changes := []fs.Op{
		inline(3, "x"),
		&fs.Setattr{Ino: 4, Set: fs.SetSize, Size: 9},
		&fs.Setattr{Ino: 4, Set: fs.SetMode, Mode: 0o600},
		&fs.Setattr{Ino: 4, Set: fs.SetUID, UID: 7},
		&fs.Allocate{Ino: 4, Len: 1, Mode: fs.AllocatePunch},
		&fs.Clone{Src: 4, Dst: 4, SrcOff: 0, DstOff: 2, Len: 1},
		&fs.Setxattr{Ino: 4, Name: "user.x", Value: []byte("2")},
		&fs.Setxattr{Ino: 4, Name: fs.CapabilityXattr, Value: []byte("2")},
		&fs.Removexattr{Ino: 4, Name: "user.x"},
		&fs.Link{Ino: 4, Parent: 1, Name: "new"},
		&fs.Unlink{Parent: 1, Name: "file"},
		&fs.Rename{Parent: 1, Name: "file", NewParent: 1, NewName: "new"},
		&fs.Rename{Parent: 1, Name: "other", NewParent: 1, NewName: "file"},
		&fs.Rename{Parent: 1, Name: "other", NewParent: 1, NewName: "file", Flags: fs.RenameExchange},
		&fs.Rmdir{Parent: 1, Name: "dir"},
		&fs.Rmdir{Parent: 2, Name: "sub"},
		&fs.Unlink{Parent: 2, Name: "inner"},
		&fs.Rename{Parent: 2, Name: "inner", NewParent: 1, NewName: "new"},
		&fs.Rename{Parent: 2, Name: "inner", NewParent: 2, NewName: "new"},
		&fs.Clone{Src: 4, Dst: 4, SrcOff: 0, DstOff: 3, Len: 2}, // it ends behind the file
		&fs.Write{Ino: 4, Extents: append(inline(3, "x").Extents, inline(9, "y").Extents...)},
		&fs.Allocate{Ino: 4, Len: 1, Mode: fs.AllocateZero},
	}
	growth := []fs.Op{
		inline(4, "more"),
		&fs.Allocate{Ino: 4, Len: 9},
		&fs.Setattr{Ino: 4, Set: fs.SetMtime, Mtime: 5},
		&fs.Create{Ino: 7, Parent: 2, Name: "created", Type: fs.TypeRegular},
		&fs.Link{Ino: 5, Parent: 2, Name: "linked"},
		&fs.Rename{Parent: 1, Name: "other", NewParent: 2, NewName: "moved"},
	}
	both := func(f fs.InodeFlags) { c.ok(setFlags(2, f), setFlags(4, f)) }
	both(fs.Immutable)
	for _, op := range append(changes, growth...) {
		c.refused(fs.CodePermission, op)
	}
	both(fs.AppendOnly | fs.NoAtime)
	for _, op := range changes {
		c.refused(fs.CodePermission, op)
	}
	c.ok(growth...)
	both(0)
	if a := c.attr(4); a.Ctime != 90 {
		t.Errorf("the ctime is %d", a.Ctime)
	}
	c.ok(changes[0], changes[1], changes[10])
}

func TestFlags_AreNoOrdinaryAttribute(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	c.refused(fs.CodeInvalid, setFlags(2, fs.Immutable)) // as nodes of older versions do
	c.do(&command.RaiseLevel{Level: state.LevelSnapshots})
	c.ok(&fs.Create{Ino: 3, Parent: 1, Name: "fifo", Type: fs.TypeFIFO})
	for _, op := range []fs.Op{
		setFlags(2, 0x1),
		setFlags(3, fs.Immutable),
		&fs.Setxattr{Ino: 2, Name: fs.XattrInodeFlags, Value: fs.Immutable.Encode()},
		&fs.Setxattr{Ino: 2, Name: "user.x", Value: fs.Immutable.Encode(), Flags: fs.XattrSetFlags},
		&fs.Removexattr{Ino: 2, Name: fs.XattrInodeFlags},
	} {
		c.refused(fs.CodeNotSupported, op)
	}
	c.ok(setFlags(2, fs.NoAtime))
	if names, err := c.view().Listxattr(2); err != nil || len(names) > 0 {
		t.Errorf("listed %q, %v", names, err)
	}
	before := c.attr(2).Atime
	c.ok(&fs.UpdateAtime{Ino: 2, Seen: before, Time: before + 1})
	if a := c.attr(2); a.Atime != before {
		t.Error("a read has changed the atime")
	}
}

func TestMayRemoveTree_FindsAnImmutableFileAmongVeryManyExtendedAttributes(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for ino := fs.Ino(2); ino < 2+512; ino++ { // the check stops reading after 16384
		c.file(ino, fmt.Sprint(ino))
		var ops []fs.Op
		for i := range 33 {
			ops = append(ops, &fs.Setxattr{Ino: ino, Name: fmt.Sprint("user.", i)})
		}
		c.ok(ops...)
	}
	c.dir(600, "top")
	c.make(fs.TypeRegular, 600, 601, "f")
	c.ok(&fs.Setxattr{Ino: 601, Name: fs.XattrInodeFlags, Value: fs.Immutable.Encode(), Flags: fs.XattrSetFlags})
	_, _, err := c.view().MayRemoveTree(&fs.RemoveTree{Parent: 1, Name: "top", By: fs.Remover{Root: true}}, neverStop)
	if !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v", err)
	}
}

func TestFlags_OfADirectoryForbidARenameOntoItsNames(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelSnapshots})
	c.ok(&fs.Create{Ino: 2, Parent: 1, Name: "dir", Type: fs.TypeDir})
	c.ok(&fs.Create{Ino: 3, Parent: 2, Name: "inner", Type: fs.TypeRegular})
	c.file(4, "outer")
	for _, flags := range []fs.InodeFlags{fs.Immutable, fs.AppendOnly} {
		c.ok(setFlags(2, flags))
		c.refused(fs.CodePermission, &fs.Rename{Parent: 1, Name: "outer", NewParent: 2, NewName: "inner"})
	}
}

// An append removes the capabilities of a file.
func TestFlags_OnlyAnImmutableFileKeepsItsCapabilities(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelSnapshots})
	c.file(2, "f")
	c.ok(&fs.Setxattr{Ino: 2, Name: fs.CapabilityXattr, Value: []byte("x")}, setFlags(2, fs.Immutable))
	remove := &fs.Removexattr{Ino: 2, Name: fs.CapabilityXattr}
	c.refused(fs.CodePermission, remove)
	c.ok(setFlags(2, fs.AppendOnly), remove)
}

func TestFlags_ForbidNothingBelowTheirLevel(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelSnapshots - 1})
	c.file(2, "f")
	c.ok(&fs.Setxattr{Ino: 2, Name: fs.XattrInodeFlags, Value: fs.Immutable.Encode()}, put(2, 0, 1))
}

func TestFlags_OfTheDestinationDecideOverAClone(t *testing.T) {
	c := withTails(t)
	c.ok(put(2, 0, 9), put(3, 0, 5))
	before := c.attr(3).Version
	if c.ok(setFlags(3, fs.AppendOnly)).Attr.Version <= before {
		t.Error("new flags keep the version")
	}
	c.refused(fs.CodePermission, &fs.Clone{Src: 2, Dst: 3, SrcOff: 6, Len: 1})
	c.ok(setFlags(2, fs.Immutable), &fs.Clone{Src: 2, Dst: 3, DstOff: 5, Len: 1})
}
