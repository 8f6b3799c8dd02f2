package state

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// At this feature level suspensions have no numbers, so Versions must prove that nothing has changed.
func TestSuspendedSession_KeepsOnlyWorkThatNobodyElseHasChanged(t *testing.T) {
	kv, index := NewMemory(), uint64(0)
	apply := func(cmd command.Command) Reply {
		index++
		reply := must.Get(Apply(kv, index, cmd))
		if reply.Err != fs.CodeOK || reply.Tx != nil && reply.Tx.Err != fs.CodeOK {
			t.Fatalf("%+v: %+v, %+v", cmd, reply, reply.Tx)
		}
		return reply
	}
	open := func(m fs.Mount) fs.Session { return apply(&command.OpenSession{Mount: m}).Session }
	commit := func(s fs.Session, op fs.Op) fs.Attr {
		return apply(&command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: s.ID, Seq: index}, Epoch: s.Epoch, Ops: []fs.Op{op}}}).Tx.Results[0].Attr
	}
	apply(&command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, InlineMax: fs.InlineMax, SessionTimeout: 10_000})
	apply(&command.RaiseLevel{Level: 14})
	other, away := open(fs.Mount{}), open(fs.Mount{})
	next := apply(&command.AllocInos{Session: other.ID, Epoch: other.Epoch, N: 10}).Inos.From
	create := func(name string, typ fs.FileType) fs.Base {
		next++
		a := commit(other, &fs.Create{Parent: fs.RootIno, Name: name, Ino: next, Type: typ})
		return fs.Base{Ino: a.Ino, Mode: fs.LeaseExclusive, Version: a.Version}
	}
	same, own, changed := create("same", fs.TypeRegular), create("own", fs.TypeRegular), create("changed", fs.TypeRegular)
	ownRemoval, removed := create("own removal", fs.TypeRegular), create("removed", fs.TypeRegular)
	dir, replaced := create("s", fs.TypeDir), create("replaced", fs.TypeRegular)
	reader, inSubtree := open(fs.Mount{ReadOnly: true}), open(fs.Mount{Subtree: "/s"})

	commit(away, &fs.Setattr{Ino: own.Ino, Set: fs.SetMode}) // the replies to these five are lost
	commit(away, &fs.Setattr{Ino: removed.Ino, Set: fs.SetMode})
	commit(away, &fs.Unlink{Parent: fs.RootIno, Name: "own removal"})
	commit(away, &fs.Link{Ino: own.Ino, Parent: dir.Ino, Name: "link"})
	commit(away, &fs.Rename{Parent: fs.RootIno, Name: "own", NewParent: fs.RootIno, NewName: "replaced"})
	for _, s := range []fs.Session{away, reader, inSubtree} {
		apply(&command.Suspend{Session: s.ID, Epoch: s.Epoch, Mark: 1, Locked: same.Ino})
	}
	commit(other, &fs.Setattr{Ino: changed.Ino, Set: fs.SetMode})
	commit(other, &fs.Unlink{Parent: fs.RootIno, Name: "removed"})
	apply(&command.Reap{Inos: []fs.Ino{ownRemoval.Ino, removed.Ino}, Extents: 1})

	for name, c := range map[string]struct {
		of   fs.Session
		work fs.Work
		kept bool
	}{
		"no change":                    {away, fs.Work{Bases: []fs.Base{same}}, true},
		"its own change":               {away, fs.Work{Bases: []fs.Base{own}}, true},
		"its own removal":              {away, fs.Work{Bases: []fs.Base{ownRemoval}}, true},
		"its own new name":             {away, fs.Work{Bases: []fs.Base{dir}}, true},
		"its own replacement":          {away, fs.Work{Bases: []fs.Base{replaced}}, true},
		"a number that is not its own": {inSubtree, fs.Work{Bases: []fs.Base{{Ino: next + 1, IsNew: true}}}, false},
		"a change of another":          {away, fs.Work{Bases: []fs.Base{changed}}, false},
		"a removal by another":         {away, fs.Work{Bases: []fs.Base{removed}}, false},
		"a lock that another has had":  {away, fs.Work{Locked: []fs.Ino{same.Ino}}, false},
		"work of a read-only session":  {reader, fs.Work{Bases: []fs.Base{same}}, false},
		"work outside the subtree":     {inSubtree, fs.Work{Bases: []fs.Base{same}}, false},
	} {
		if why := must.Get(NewView(kv).ConflictOf(c.of.ID, &c.work)); (why == "") != c.kept {
			t.Errorf("with %s, the conflict is %q", name, why)
		}
	}
}

func TestEndedSession_CannotGoOnWithItsWork(t *testing.T) {
	if _, err := NewView(NewMemory()).ConflictOf(7, &fs.Work{}); !errors.Is(err, fs.ErrFenced) {
		t.Errorf("got %v", err)
	}
}
