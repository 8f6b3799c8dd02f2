package leader

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestPolicyScanner_ReadsAllFilesOnlyForSharedBlobs(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		s := policyScanner{l: f.l}
		settle := func(replicas int, wantAll bool) {
			t.Helper()
			readAll := false
			for range 20 {
				must.Succeed(t, s.step())
				readAll = readAll || s.scan != nil
			}
			b, _, err := state.NewView(f.kv).BlobRecord(fs.BlobID{Session: f.session.ID, Counter: 2})
			if err != nil || b.Policy.Replicas != replicas || readAll != wantAll {
				t.Errorf("the blob has %+v, %v; all files were read: %v", b.Policy, err, readAll)
			}
		}
		set := func(replicas int) { f.do(&command.SetPolicy{Path: "/d", Policy: fs.Policy{Replicas: replicas}}) }
		f.do(&command.EnableQuotas{})
		f.do(&command.QuotaScan{Inodes: 1000})
		f.commit(nil, &fs.Create{Parent: fs.RootIno, Name: "d", Ino: 30, Type: fs.TypeDir})
		set(1)
		settle(0, false)
		f.do(&command.CreateSnapshot{Name: "s"})
		f.commit(nil, &fs.Rename{Parent: fs.RootIno, Name: "2", NewParent: 30, NewName: "2"})
		settle(0, false)
		f.do(&command.RemoveSnapshot{Name: "s"})
		settle(1, false)

		f.commit(nil, &fs.Clone{Src: 2, Dst: 3, Len: 1})
		for range 2 {
			set(5)
			settle(5, false)
			set(4)
			settle(4, true)
		}

		// The scan of all files ends although another policy changes before each of its steps.
		f.commit(nil, &fs.Create{Parent: fs.RootIno, Name: "e", Ino: 31, Type: fs.TypeDir})
		set(3)
		must.Succeed(t, s.step(), s.step())
		for n := range 10 {
			f.do(&command.SetPolicy{Path: "/e", Policy: fs.Policy{Replicas: 1 + n%2}})
			must.Succeed(t, s.step())
			if raised, _, err := state.NewView(f.kv).PolicyScanDue(); err != nil || raised {
				t.Errorf("step %d: the other policy waits: %v", n, err)
			}
		}
		b, _, err := state.NewView(f.kv).BlobRecord(fs.BlobID{Session: f.session.ID, Counter: 2})
		if err != nil || b.Wanted != 3 {
			t.Errorf("the shared blob is %+v, %v", b, err)
		}
	})
}
