package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
)

func TestAccess_SetsTheAtimeOnlyIfItIsStillTheOneThatTheReaderSaw(t *testing.T) {
	c := newCluster(t)
	c.file(2, "a")
	want := c.attr(2)
	seen := want.Atime
	want.Atime = 100
	if a := c.ok(&fs.UpdateAtime{Ino: 2, Seen: seen, Time: 100}).Attr; a != want {
		t.Errorf("the attributes are %+v, want %+v", a, want)
	}
	// The atime has changed since this read, so the operation must be ignored.
	c.ok(&fs.UpdateAtime{Ino: 2, Seen: seen, Time: 200})
	if a := c.attr(2); a != want {
		t.Errorf("the attributes are %+v, want %+v", a, want)
	}
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetAtime, Atime: 5})
	if a := c.ok(&fs.UpdateAtime{Ino: 2, Seen: 100, Time: 200}).Attr; a.Atime != 5 {
		t.Errorf("the read has undone a utimes: %+v", a)
	}
	if r := c.ok(&fs.UpdateAtime{Ino: 99, Time: 200}); r != (fs.Result{}) {
		t.Errorf("a read of a missing inode returns %+v, want nothing", r)
	}
}

func TestAccess_IgnoresInodesOutsideTheSubtreeOfABoundSession(t *testing.T) {
	c := newCluster(t)
	c.dir(2, "d")
	c.make(fs.TypeRegular, 2, 3, "in")
	c.file(4, "out")
	inside, outside := c.attr(3), c.attr(4)
	s := c.do(&command.OpenSession{Mount: fs.Mount{Subtree: "/d"}}).Session
	c.as(s, func() {
		r := c.ok(&fs.UpdateAtime{Ino: 4, Seen: outside.Atime, Time: 900}, &fs.UpdateAtime{Ino: 98, Time: 900},
			&fs.UpdateAtime{Ino: 3, Seen: inside.Atime, Time: 900})
		if r.Attr.Ino != 3 || r.Attr.Atime != 900 {
			t.Errorf("the result is %+v, want inode 3 with the new atime", r)
		}
	})
	if c.attr(4) != outside {
		t.Errorf("the inode outside the subtree was changed to %+v", c.attr(4))
	}
}
