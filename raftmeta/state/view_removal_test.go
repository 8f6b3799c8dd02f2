package state_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestMayRemoveTree_NeedsThePermissionsOfARecursiveRemoval(t *testing.T) {
	const parent, top, first, last, file, empty, outside = 2, 3, 4, 5, 6, 7, 8
	chmod := func(ino fs.Ino, mode uint32) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: mode} }
	denyAlice := &fs.Setxattr{Ino: last, Name: fs.XattrACLAccess, Value: acl(t, "u::rwx u:1000:r-x g::rwx m::rwx o::rwx")}
	for name, r := range map[string]struct {
		change      fs.Op
		alice, root error
	}{
		"by the group":              {chmod(last, 0o770), nil, nil},
		"closed but empty":          {chmod(empty, 0), nil, nil},
		"read-only parent":          {chmod(parent, 0o555), fs.ErrAccess, nil},
		"parent without search":     {chmod(parent, 0o666), fs.ErrAccess, nil},
		"sticky parent":             {chmod(parent, 0o1777), fs.ErrPermission, nil},
		"unreadable directory":      {chmod(last, 0o333), fs.ErrAccess, nil},
		"read-only directory":       {chmod(last, 0o555), fs.ErrAccess, nil},
		"directory without search":  {chmod(last, 0o666), fs.ErrAccess, nil},
		"sticky directory":          {chmod(last, 0o1777), fs.ErrPermission, nil},
		"denied by an ACL":          {denyAlice, fs.ErrAccess, nil},
		"append-only file":          {setFlags(file, fs.AppendOnly), fs.ErrPermission, fs.ErrPermission},
		"an immutable file outside": {setFlags(outside, fs.Immutable), nil, nil},
	} {
		c := newCluster(t)
		c.do(&command.RaiseLevel{Level: state.NewestLevel})
		create := func(typ fs.FileType, dir, ino fs.Ino, uid uint32) {
			c.ok(&fs.Create{Parent: dir, Name: fmt.Sprint(ino), Ino: ino, Type: typ, Mode: 0o777, UID: uid, GID: staff})
		}
		create(fs.TypeDir, 1, parent, bob)
		create(fs.TypeDir, parent, top, bob)
		create(fs.TypeDir, top, first, bob)
		create(fs.TypeDir, top, last, bob)
		create(fs.TypeDir, first, empty, bob)
		create(fs.TypeRegular, last, 20, alice)
		create(fs.TypeRegular, last, file, bob)
		create(fs.TypeRegular, parent, outside, bob)
		c.ok(r.change)
		try := func(by fs.Remover, want error) {
			_, _, err := c.view().MayRemoveTree(&fs.RemoveTree{Parent: parent, Name: fmt.Sprint(top), By: by}, neverStop)
			if !errors.Is(err, want) {
				t.Errorf("%s, for %+v: %v, want %v", name, by, err, want)
			}
		}
		try(fs.Remover{UID: alice, Groups: []uint32{staff}}, r.alice)
		try(fs.Remover{Root: true}, r.root)
	}
}

func TestRemovedTree_IsNotReapableWhileItHasEntriesOrOrphans(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeRegular, 4, 10, "f")
	c.ok(&fs.RemoveTree{Parent: 1, Name: "plain"})
	if above, err := c.view().Ancestors(4); err != nil || !slices.Equal(above, []fs.Ino{1}) {
		t.Errorf("the tree lies below %v: %v", above, err)
	}
	for n, next := range []command.Command{
		&command.PruneTree{Top: 4, Names: []fs.Name{{Dir: 4, Name: "f"}}}, &command.Reap{Inos: []fs.Ino{10}, Extents: 1},
	} {
		if must.Get(c.view().Reapable(4)) || must.Get(c.view().HoldsNothing(4)) {
			t.Errorf("step %d: the directory counts as empty", n)
		}
		c.do(next)
	}
	if !must.Get(c.view().Reapable(4)) || !must.Get(c.view().HoldsNothing(4)) {
		t.Error("the directory does not count as empty")
	}
}
