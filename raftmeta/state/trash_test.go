package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
	"dfs/test/tier"
)

// withTrash is withPolicies for a cluster that keeps deleted files.
func withTrash(t *testing.T) *cluster {
	c := withPolicies(t)
	c.do(&command.TendTrash{})
	return c
}

func (c *cluster) reapAll(inos ...fs.Ino) {
	c.t.Helper()
	c.do(&command.Reap{Inos: inos, Extents: 100})
}

func (c *cluster) purgeOldest(early bool) {
	c.t.Helper()
	names, err := c.view().TrashedNames(state.TrashedName{}, 1)
	if err != nil || len(names) == 0 {
		c.t.Fatalf("the trash has %v: %v", names, err)
	}
	c.do(&command.TendTrash{Purge: []command.TrashedName{names[0].TrashedName}, Early: early})
}

func (c *cluster) wantTrash(dir fs.Ino, incomplete bool, want ...string) {
	c.t.Helper()
	v := c.view().Whole()
	list, err1 := v.Readdir(dir.In(fs.Trash), 0, fs.ReaddirMax)
	value, err2 := v.Getxattr(dir.In(fs.Trash), fs.XattrTrashState)
	var s fs.TrashState
	var got []string
	for _, e := range list.Entries {
		got = append(got, e.Name)
	}
	if err := errors.Join(err1, err2, json.Unmarshal(value, &s)); err != nil || !slices.Equal(got, want) || s.Incomplete != incomplete {
		c.t.Fatalf("the trash of %d has %q, %+v, %v; want %q, incomplete %v", dir, got, s, err, want, incomplete)
	}
}

func TestTrash_ARemovedDirectoryHasWhatWentWithIt(t *testing.T) {
	c := withTrash(t)
	for dir, name := range map[fs.Ino]string{10: "by rmdir", 20: "as a tree"} {
		c.dir(dir, name)
		for n := range fs.Ino(3) {
			c.make(fs.TypeRegular, dir, dir+1+n, fmt.Sprint(n))
		}
		c.ok(&fs.Unlink{Parent: dir, Name: "0", Time: 1}, &fs.Unlink{Parent: dir, Name: "1", Time: fs.Time(2 * time.Hour)})
	}
	now := fs.Time(2*time.Hour + time.Minute)
	c.ok(&fs.Unlink{Parent: 10, Name: "2", Time: now}, &fs.Rmdir{Parent: 1, Name: "by rmdir", Time: now},
		&fs.RemoveTree{Parent: 1, Name: "as a tree", Time: now})
	if _, err := c.view().Whole().Readdir(fs.Ino(20).In(fs.Trash), 0, 1); !errors.Is(err, fs.ErrBusy) {
		t.Errorf("a listing before the tree is in the trash: %v, want ErrBusy", err)
	}
	c.do(&command.PruneTree{Top: 20, Names: []fs.Name{{Dir: 20, Name: "2"}}})
	c.reapAll(11, 12, 13, 10, 21, 22, 23, 20)
	c.wantTrash(10, false, "1", "2")
	c.wantTrash(20, false, "2")
	if _, err := c.view().Whole().Lookup(fs.Ino(20).In(fs.Trash), "0"); err != nil {
		t.Errorf("a file that was deleted earlier: %v", err)
	}
	for range 4 {
		c.purgeOldest(false)
	}
	c.wantTrash(10, true, "2")
	c.wantTrash(20, false, "2")
}

func TestTrash_CostsNoQuotaAndKeepsItsPolicy(t *testing.T) {
	c := withTrash(t)
	c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/five"}, Change: fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 30}}})
	old := c.info(20)
	c.make(fs.TypeRegular, 3, 10, "f")
	c.store(10, 0, old)
	c.ok(&fs.Unlink{Parent: 3, Name: "f"})
	c.reapAll(10)
	c.make(fs.TypeRegular, 3, 11, "g")
	c.store(11, 0, c.info(20))
	c.make(fs.TypeRegular, 3, 12, "f")
	restore := &fs.Clone{Src: fs.Ino(10).In(fs.Trash), Dst: 12, Len: 20}
	c.refused(fs.CodeQuota, restore)
	c.do(&command.SetPolicy{Path: "/one", Policy: fs.Policy{Replicas: 2}})
	c.scanPolicies(0)
	if b, _, err := c.view().BlobRecord(old.ID); err != nil || b.Wanted != 5 || b.LiveBytes != 20 {
		t.Errorf("the blob of a file in the trash: %+v, %v", b, err)
	}
	c.ok(&fs.Setattr{Ino: 11, Set: fs.SetSize}, restore)
	c.purgeOldest(false)
	if got := c.extents(12); len(got) != 1 || got[0].Blob != old.ID {
		t.Errorf("the restored file has %+v", got)
	}
}

func TestTrash_ARestoredFileLosesThePolicyOfARemovedDirectory(t *testing.T) {
	c := withTrash(t)
	shared := c.info(20)
	c.make(fs.TypeRegular, 3, 10, "f")
	c.store(10, 0, shared)
	c.ok(&fs.Unlink{Parent: 3, Name: "f"}, &fs.Rmdir{Parent: 1, Name: "five"})
	c.reapAll(10, 3)
	c.file(11, "restored")
	c.ok(&fs.Clone{Src: fs.Ino(10).In(fs.Trash), Dst: 11, Len: 20})
	c.scanPolicies(0)
	c.purgeOldest(false)
	if _, lowered, err := c.view().PolicyScanDue(); err != nil || !lowered {
		t.Fatalf("no policy scan is due: %v", err)
	}
	c.scanPolicies(1)
	if b, _, err := c.view().BlobRecord(shared.ID); err != nil || !b.Policy.IsZero() {
		t.Errorf("the blob is %+v: %v", b, err)
	}
}

func TestPruneTree_SetsNoCtimeBack(t *testing.T) {
	c := withTrash(t)
	c.dir(10, "top")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.ok(&fs.Link{Ino: 11, Parent: 1, Name: "link"}, &fs.RemoveTree{Parent: 1, Name: "top", Time: 100})
	c.ok(&fs.Setattr{Ino: 11, Set: fs.SetMode, Mode: 0o600, Time: 200})
	c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "f"}}})
	if a := c.attr(11); a.Nlink != 1 || a.Ctime != 200 {
		t.Errorf("%d links and the ctime %d, want 1 and 200", a.Nlink, a.Ctime)
	}
}

func TestTrash_ARemovedTreeIsIncompleteIfAPartIsNotKept(t *testing.T) {
	c := withTrash(t)
	c.dir(10, "top")
	c.make(fs.TypeRegular, 10, 11, "kept")
	c.make(fs.TypeDir, 10, 12, "scratch")
	c.make(fs.TypeRegular, 12, 13, "lost")
	c.ok(&fs.Setxattr{Ino: 12, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)}, &fs.RemoveTree{Parent: 1, Name: "top"})
	c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "kept"}, {Dir: 12, Name: "lost"}, {Dir: 10, Name: "scratch"}}})
	c.wantTrash(10, true, "kept", "scratch")
}

func TestTrash_ARemovedTreeIsIncompleteIfADetachedPartIsNotKept(t *testing.T) {
	tier.Slow.Test(t)
	const part = fs.PathMax/2 + 2
	c := withChain(t, part)
	c.do(&command.TendTrash{})
	c.do(c.newTx(&fs.Setxattr{Ino: part + 1, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)},
		&fs.Create{Parent: part + 1, Name: "lost", Ino: part + 2, Type: fs.TypeRegular}))
	c.do(c.newTx(&fs.RemoveTree{Parent: 1, Name: "top"}))
	upper := &command.PruneTree{Top: 2}
	for dir := fs.Ino(part - 1); dir >= 2; dir-- {
		upper.Names = append(upper.Names, fs.Name{Dir: dir, Name: "d"})
	}
	c.do(upper)
	c.wantTrash(2, false, "d")
	c.do(&command.PruneTree{Top: part, Names: []fs.Name{{Dir: part + 1, Name: "lost"}, {Dir: part, Name: "d"}}})
	c.wantTrash(2, true, "d")
	c.wantTrash(part, true, "d")
}

func TestTrash_AFileThatIsPartlyPurgedCannotBeRead(t *testing.T) {
	c := withTrash(t)
	c.file(10, "f")
	write := &fs.Write{Ino: 10}
	for n := range uint64(5000) {
		write.Extents = append(write.Extents, fs.Extent{Off: 2 * n, Len: 1, Data: []byte{1}})
	}
	c.ok(write, &fs.Unlink{Parent: 1, Name: "f"})
	c.reapAll(10)
	c.purgeOldest(true)
	if _, err := c.view().Whole().Layout(fs.Ino(10).In(fs.Trash), 0, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its layout: %v, want ErrNotExist", err)
	}
	c.wantTrash(1, false)
	c.purgeOldest(true)
	if left, err := c.view().Trash(); err != nil || left.Names+left.Bytes != 0 {
		t.Errorf("the trash is %+v: %v", left, err)
	}
}

func TestTrash_ABoundSessionReadsOnlyItsOwn(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 4, 10, "d")
	c.make(fs.TypeRegular, 10, 11, "inside")
	c.file(12, "outside")
	c.ok(&fs.Unlink{Parent: 10, Name: "inside"}, &fs.Rmdir{Parent: 4, Name: "d"}, &fs.Unlink{Parent: 1, Name: "outside"})
	c.reapAll(11, 10, 12)
	seen := c.view().As(&state.SessionRecord{Session: fs.Session{Root: 4}})
	for ino, want := range map[fs.Ino]error{1: fs.ErrAccess, 4: nil, 10: nil, 11: nil, 12: fs.ErrAccess} {
		if _, err := seen.Getattr(ino.In(fs.Trash)); !errors.Is(err, want) {
			t.Errorf("inode %d: %v, want %v", ino, err, want)
		}
	}
}

// Programs that work in a removed tree can create files there until the leader gets to them.
func TestRemovedTree_SurvivesTheEndOfItsQuotaAndTakesNoDirectories(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 3, 50, "top")
	c.make(fs.TypeDir, 50, 51, "below")
	c.make(fs.TypeDir, 3, 52, "other")
	c.ok(&fs.RemoveTree{Parent: 3, Name: "top"})
	c.refused(fs.CodeNotExist, &fs.Rename{Parent: 3, Name: "other", NewParent: 51, NewName: "other"})
	c.do(&command.SetPolicy{Path: "/five", Remove: true})
	for ino := fs.Ino(10); ino < 40; ino++ {
		c.do(&command.QuotaScan{Inodes: 2})
		c.make(fs.TypeRegular, 51, 49-ino+10, fmt.Sprint(ino))
		if err := state.Check(c.kv); err != nil {
			t.Fatal(err)
		}
	}
	if busy, err := c.view().QuotaScanning(); err != nil || busy {
		t.Errorf("the quota scan has not ended: %v", err)
	}
}

// The new file would get the extents of the old one, and lose them when that is purged.
func TestTrash_ItsInodeNumbersCannotBeUsedAgain(t *testing.T) {
	c := withTrash(t)
	c.file(10, "f")
	c.ok(&fs.Write{Ino: 10, Extents: []fs.Extent{{Len: 1, Data: []byte{1}}}}, &fs.Unlink{Parent: 1, Name: "f"})
	c.reapAll(10)
	c.refused(fs.CodeInvalid, &fs.Create{Parent: 1, Name: "g", Ino: 10, Type: fs.TypeRegular})
}

func TestFilesUsing_NamesFilesInTheTrash(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 3, 10, "d")
	c.make(fs.TypeRegular, 10, 11, "f")
	b := c.info(20)
	c.store(11, 0, b)
	for step, change := range []func(){
		func() { c.ok(&fs.Unlink{Parent: 10, Name: "f"}) },
		func() { c.reapAll(11) },
		func() { c.ok(&fs.Rmdir{Parent: 3, Name: "d"}) },
		func() { c.reapAll(10) },
	} {
		change()
		got, err := c.view().FilesUsing([]fs.BlobID{b.ID}, 9)
		if err != nil || !slices.Equal(got, []string{"/five/d/f, in the trash"}) {
			t.Errorf("step %d: %q, %v", step, got, err)
		}
	}
}

func TestCloneFromTheTrash_SeesEarlierChangesOfItsTransaction(t *testing.T) {
	c := withTrash(t)
	c.file(10, "f")
	c.file(11, "restored")
	c.store(10, 0, c.info(20))
	c.ok(&fs.Unlink{Parent: 1, Name: "f"}) // the file is still open, so it is not reaped
	c.ok(cutTo(10, 5), &fs.Clone{Src: fs.Ino(10).In(fs.Trash), Dst: 11, Len: 20})
	if size := c.attr(11).Size; size != 5 {
		t.Errorf("the clone has %d bytes, want 5", size)
	}
	c.ok(put(10, 2, 6), &fs.Clone{Src: fs.Ino(10).In(fs.Trash), Dst: 11, Len: 20})
	if got, want := c.sourcesOf(11), c.sourcesOf(10); got != want {
		t.Errorf("the clone has the bytes %s, want %s", got, want)
	}
}

// trashAtLevel returns a cluster that keeps deleted files, and has no policies.
func trashAtLevel(t *testing.T, level uint64) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: level})
	c.do(&command.TendTrash{})
	return c
}

func TestRemoveTree_TakesOnlyDirectoriesAndChangesTheirVersions(t *testing.T) {
	c := withTrash(t)
	c.dir(10, "top")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.refused(fs.CodeNotDir, &fs.RemoveTree{Parent: 10, Name: "f"})
	before := c.ok(&fs.RemoveTree{Parent: 1, Name: "top"}).Attr
	c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "f"}}})
	if a := c.attr(10); a.Version <= before.Version {
		t.Errorf("the directory has lost a name, and still has version %d", a.Version)
	}
}

func TestTrash_AnRmdirIsNoPartOfTheTreeRemovalBeforeIt(t *testing.T) {
	c := withTrash(t)
	c.dir(10, "d")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.ok(&fs.Unlink{Parent: 10, Name: "f"}, &fs.RemoveTree{Parent: 1, Name: "plain"}, &fs.Rmdir{Parent: 1, Name: "d"})
	c.wantTrash(10, false, "f")
}

func TestTrash_KnowsWhoHasDeletedAName(t *testing.T) {
	c := shared(t)
	c.do(&command.TendTrash{})
	deleteAs := func(uid uint32, op fs.Op) {
		tx := c.newTx(op)
		tx.Actors.Add(0, fs.Actor{Known: true, UID: uid})
		c.do(tx)
	}
	want := func(dir fs.Ino, name string, by fs.Actor) {
		t.Helper()
		getxattr := func(name string) ([]byte, error) { return c.view().Whole().Getxattr(dir.In(fs.Trash), name) }
		all := must.Get(fs.ReadDeleters(0, must.Get(c.view().Trash()).NextCookie, getxattr))
		if got, ok := all[name]; !ok || got.Actor != by {
			t.Errorf("the deleters are %+v, want %+v for %q", all, by, name)
		}
	}
	deleteAs(bob, &fs.Unlink{Parent: tmp, Name: "bobs"})
	want(tmp, "bobs", fs.Actor{}) // older nodes cannot read a deleter

	c.do(&command.RaiseLevel{Level: state.LevelActors})
	s, _ := c.squashed(noRoot)
	c.as(s, func() { deleteAs(0, &fs.Unlink{Parent: home, Name: "f"}) })
	want(home, "f", fs.Actor{Known: true, UID: fs.Nobody})

	deleteAs(bob, &fs.RemoveTree{Parent: 1, Name: "tmp"})
	c.do(&command.PruneTree{Top: tmp, Names: []fs.Name{{Dir: tmp, Name: "roots"}}})
	want(tmp, "roots", fs.Actor{Known: true, UID: bob})
}

// The clock of the trash is up to one tick behind, and a new leader may propose an older time.
func TestTrash_KeepsANameForItsWholeTime(t *testing.T) {
	c := withTrash(t)
	c.do(&command.TendTrash{Clock: 600})
	c.do(&command.TendTrash{Clock: 60})
	c.ok(&fs.Rmdir{Parent: 1, Name: "plain"})
	want := 600 + state.TrashTick + uint64(fs.TrashTimeDefault.Seconds())
	if due := must.Get(c.view().TrashedNames(state.TrashedName{}, 1))[0].Due; due != want {
		t.Errorf("the name expires at %d, want %d", due, want)
	}
}

func TestTrash_ADirectoryIsIncompleteIfANameWasPurgedBeforeItsRmdir(t *testing.T) {
	const now = fs.Time(3 * time.Hour)
	c := withTrash(t)
	c.make(fs.TypeRegular, 4, 10, "f")
	c.file(11, "by a mount whose clock is late")
	c.ok(&fs.Unlink{Parent: 4, Name: "f", Time: now}, &fs.Unlink{Parent: 1, Name: "by a mount whose clock is late", Time: 1})
	c.purgeOldest(true)
	c.purgeOldest(true)
	c.ok(&fs.Rmdir{Parent: 1, Name: "plain", Time: now})
	c.wantTrash(4, true)
}

func TestEmptying_CoversOnlyWhatWasDeletedBeforeItBelowItsDirectory(t *testing.T) {
	const top, elsewhere, before, after, byRmdir = 10, 20, 30, 40, 50
	for _, level := range []uint64{record.LevelEmptyings - 1, record.LevelEmptyings} {
		c := trashAtLevel(t, level)
		c.dir(top, "top")
		c.dir(elsewhere, "elsewhere")
		c.make(fs.TypeDir, top, before, "before")
		c.make(fs.TypeDir, top, after, "after")
		c.make(fs.TypeDir, top, byRmdir, "by rmdir")
		for _, dir := range []fs.Ino{top, elsewhere, before, after, byRmdir} {
			c.make(fs.TypeRegular, dir, dir+1, "f")
		}
		request := &fs.Setxattr{Ino: top, Name: fs.XattrEmptyTrash}
		c.ok(&fs.Unlink{Parent: top, Name: "f"}, &fs.Unlink{Parent: elsewhere, Name: "f"},
			&fs.RemoveTree{Parent: top, Name: "before"}, request, &fs.RemoveTree{Parent: top, Name: "after"},
			&fs.Unlink{Parent: byRmdir, Name: "f"}, &fs.Rmdir{Parent: top, Name: "by rmdir"})
		if e := must.Get(c.view().NextEmptying()); e != (command.Emptying{}) {
			t.Errorf("level %d: %+v does not wait for the removal of a tree", level, e)
		}
		for _, dir := range []fs.Ino{before, after} {
			c.do(&command.PruneTree{Top: dir, Names: []fs.Name{{Dir: dir, Name: "f"}}})
		}

		e := must.Get(c.view().NextEmptying())
		var dirs []fs.Ino
		for _, name := range must.Get(c.view().ToEmpty(e, must.Get(c.view().TrashedNames(state.TrashedName{}, 100)))) {
			dirs = append(dirs, name.Dir)
		}
		if want := []fs.Ino{top, top, before}; !slices.Equal(dirs, want) {
			t.Errorf("level %d: the request purges names in %v, want %v", level, dirs, want)
		}

		c.ok(request)
		c.do(&command.TendTrash{Emptied: e})
		if next := must.Get(c.view().NextEmptying()); next.Dir != top {
			t.Errorf("level %d: the second request has ended with the first one", level)
		}
	}
}

// Older nodes apply the same commands, and must get the same state.
func TestTrash_FollowsNewRulesOnlyFromTheirLevelsOn(t *testing.T) {
	for level, want := range map[uint64]state.Trash{
		record.LevelSortedTrash - 1: {Names: 1, NextCookie: fs.FirstCookie + 1},
		record.LevelEmptyings - 1:   {Names: 1, NextCookie: fs.FirstCookie + 1, SortedFrom: fs.FirstCookie},
		record.LevelEmptyings:       {Names: 1, NextCookie: fs.FirstCookie + 2, SortedFrom: fs.FirstCookie},
	} {
		c := trashAtLevel(t, level)
		c.file(2, "f")
		c.ok(&fs.Unlink{Parent: 1, Name: "f"}, &fs.Setxattr{Ino: 1, Name: fs.XattrEmptyTrash})
		if got := must.Get(c.view().Trash()); *got != want {
			t.Errorf("level %d: the trash is %+v, want %+v", level, got, want)
		}
	}
}

func TestTrashState_CountsTheNamesOnlyWhileItIsEmptied(t *testing.T) {
	c := withTrash(t)
	c.file(10, "f")
	for want, op := range []fs.Op{&fs.Unlink{Parent: 1, Name: "f"}, &fs.Setxattr{Ino: 1, Name: fs.XattrEmptyTrash}} {
		c.ok(op)
		var s fs.TrashState
		must.Succeed(t, json.Unmarshal(must.Get(c.view().Whole().Getxattr(fs.RootIno.In(fs.Trash), fs.XattrTrashState)), &s))
		if s.NamesLeft != uint64(want) {
			t.Errorf("after %T: %+v", op, s)
		}
	}
}

func TestTrash_HasNoNamesAndFilesThatNobodyHasDeleted(t *testing.T) {
	c := withTrash(t)
	c.ok(&fs.Rmdir{Parent: 1, Name: "plain"}, &fs.Create{Ino: 10, Type: fs.TypeRegular})
	v, trash := c.view().Whole(), fs.RootIno.In(fs.Trash)
	must.Get(v.Lookup(trash, record.OlderName("plain", fs.FirstCookie)))
	if _, err := v.Lookup(trash, record.OlderName("other", fs.FirstCookie)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("another name with the same number: %v", err)
	}
	if _, err := v.Getattr(fs.Ino(10).In(fs.Trash)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file that never had a name: %v", err)
	}
}

func TestCloneFromTheTrash_IsRefusedToASubtreeAfterTheDirectoryWasPurged(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 4, 10, "d")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.make(fs.TypeRegular, 4, 12, "restored")
	c.ok(&fs.Unlink{Parent: 10, Name: "f"}, &fs.Rmdir{Parent: 4, Name: "d"})
	c.reapAll(11, 10)
	s, _ := c.bind(fs.Mount{Subtree: "/plain"})
	restore := &fs.Clone{Src: fs.Ino(11).In(fs.Trash), Dst: 12, Len: 1}
	c.as(s, func() { c.ok(restore) })
	c.do(&command.TendTrash{Purge: []command.TrashedName{{Dir: 4, Cookie: fs.FirstCookie + 1}}})
	c.as(s, func() { c.refused(fs.CodeAccess, restore) })
}

func TestTrash_KeepsAFileForItsLastNameOnly(t *testing.T) {
	c := withTrash(t)
	keptFor := func(n fs.Cookie) uint64 {
		return must.Get(c.view().KeptBytes(command.TrashedName{Dir: 1, Cookie: fs.FirstCookie + n}))
	}
	c.file(10, "last")
	c.ok(put(10, 0, 5), &fs.Link{Ino: 10, Parent: 1, Name: "first"}, &fs.Unlink{Parent: 1, Name: "first"})
	if n := keptFor(0); n != 0 {
		t.Errorf("the trash keeps %d bytes of a file that still has a name", n)
	}
	c.ok(&fs.Unlink{Parent: 1, Name: "last"})
	c.reapAll(10)
	if first, last := keptFor(0), keptFor(1); first != 0 || last != 5 {
		t.Errorf("the names keep %d and %d bytes, want 0 and 5", first, last)
	}
	c.purgeOldest(false)
	c.wantTrash(1, false, "last")
	if l := must.Get(c.view().Whole().Layout(fs.Ino(10).In(fs.Trash), 0, 5)); len(l.Extents) != 1 {
		t.Errorf("the file has the extents %v", l.Extents)
	}
}

func TestTrash_APurgeMakesAllRemovedDirectoriesAboveItIncomplete(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 4, 10, "d")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.ok(&fs.Unlink{Parent: 10, Name: "f"}, &fs.Rmdir{Parent: 4, Name: "d"}, &fs.Rmdir{Parent: 1, Name: "plain"})
	c.purgeOldest(false)
	c.wantTrash(10, true)
	c.wantTrash(4, true, "d")
}

func TestTrash_OnlyAnRmdirMayLackANameThatWasPurgedEarlyBeforeIt(t *testing.T) {
	const now = fs.Time(3 * time.Hour)
	for _, early := range []bool{false, true} {
		c := withTrash(t)
		c.file(10, "f")
		c.ok(&fs.Unlink{Parent: 1, Name: "f", Time: now - fs.Time(time.Minute)})
		c.purgeOldest(early)
		c.ok(&fs.Rmdir{Parent: 1, Name: "plain", Time: now}, &fs.RemoveTree{Parent: 1, Name: "one", Time: now})
		for dir, want := range map[fs.Ino]fs.TrashState{4: {Incomplete: early}, 2: {Exact: true}} {
			var got fs.TrashState
			must.Succeed(t, json.Unmarshal(must.Get(c.view().Whole().Getxattr(dir.In(fs.Trash), fs.XattrTrashState)), &got))
			if got.KeepSeconds = 0; got != want {
				t.Errorf("early %v: directory %d has %+v, want %+v", early, dir, got, want)
			}
		}
	}
}

func TestTrash_KeepsTheNewestVersionsOfAName(t *testing.T) {
	const first, last fs.Ino = 10, 10 + fs.TrashVersionsMax
	c := withTrash(t)
	for ino := first; ino <= last; ino++ {
		c.ok(&fs.Create{Parent: 4, Name: "f", Ino: ino, Type: fs.TypeRegular}, &fs.Unlink{Parent: 4, Name: "f"})
	}
	due := must.Get(c.view().TrashedNames(state.TrashedName{}, 2))
	if due[0].Cookie != fs.FirstCookie || due[0].Due != state.TrashTick || due[1].Due == state.TrashTick {
		t.Errorf("the first names to expire are %+v, want only the oldest one at the next tick", due)
	}
	a := must.Get(c.view().Whole().Lookup(fs.Ino(4).In(fs.Trash), fs.EarlierInTrash("f", 1)))
	if a.Ino != (last - 1).In(fs.Trash) {
		t.Errorf("the version before the last is %+v", a)
	}
	c.ok(&fs.Rmdir{Parent: 1, Name: "plain"})
	c.wantTrash(4, false, "f")
	getxattr := func(name string) ([]byte, error) { return c.view().Whole().Getxattr(fs.Ino(4).In(fs.Trash), name) }
	if all := must.Get(fs.ReadDeleters(0, must.Get(c.view().Trash()).NextCookie, getxattr)); len(all) != 1 {
		t.Errorf("the deleters of the removed directory are %v", all)
	}
}

func TestTrash_ShortensALongNameBetweenItsCharacters(t *testing.T) {
	for cookie, suffix := range map[fs.Cookie]string{5: ".~5~", 55: ".~55~"} {
		if got := record.OlderName(strings.Repeat("ä", 127), cookie); got != strings.Repeat("ä", 125)+suffix {
			t.Errorf("the name is %q", got)
		}
	}
}

func TestTrash_ItsTimeAppliesToAllDirectoriesBelow(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 4, 10, "top")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.ok(&fs.Setxattr{Ino: 4, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)}, &fs.RemoveTree{Parent: 4, Name: "top"})
	c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "f"}}})
	if n := must.Get(c.view().Trash()).Names; n != 0 {
		t.Errorf("the trash has %d names", n)
	}
}

func TestTrash_ListsItsNamesAndDeletersAfterACookie(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeRegular, 4, 10, "a")
	c.make(fs.TypeRegular, 4, 11, "b")
	c.ok(&fs.Unlink{Parent: 4, Name: "a"}, &fs.Unlink{Parent: 4, Name: "b"})
	v := c.view().Whole()
	dir := must.Get(v.Lookup(fs.Ino(4).In(fs.SnapshotList), fs.TrashName)).Ino
	if l := must.Get(v.Readdir(dir, fs.FirstCookie, 9)); len(l.Entries) != 1 || l.Entries[0].Name != "b" {
		t.Errorf("the listing has %+v", l.Entries)
	}
	var page []fs.Deletion
	must.Succeed(t, json.Unmarshal(must.Get(v.Getxattr(dir, fmt.Sprintf("%s%d", fs.XattrTrashDeleters, fs.FirstCookie))), &page))
	if len(page) != 1 || string(page[0].Name) != "b" {
		t.Errorf("the deleters are %+v", page)
	}
}

func TestEmptying_CoversTheNamesInADirectoryThatItHasPurged(t *testing.T) {
	for _, reaped := range [][]fs.Ino{nil, {11, 10}} {
		c := withTrash(t)
		c.make(fs.TypeDir, 4, 10, "top")
		c.make(fs.TypeRegular, 10, 11, "f")
		c.ok(&fs.RemoveTree{Parent: 4, Name: "top"}, &fs.Setxattr{Ino: 4, Name: fs.XattrEmptyTrash})
		c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "f"}}})
		c.reapAll(reaped...)
		c.purgeOldest(false)
		left := must.Get(c.view().TrashedNames(state.TrashedName{}, 9))
		if got := must.Get(c.view().ToEmpty(must.Get(c.view().NextEmptying()), left)); len(got) != 1 || got[0].Dir != 10 {
			t.Errorf("with %v reaped, the request covers %v of %v", reaped, got, left)
		}
	}
}

func TestTrash_KnowsTheDeleterOfEachOperation(t *testing.T) {
	c := withTrash(t)
	tx := c.newTx(&fs.Rmdir{Parent: 1, Name: "one"}, &fs.Rmdir{Parent: 1, Name: "plain"})
	tx.Actors.Add(0, fs.Actor{Known: true, UID: alice})
	tx.Actors.Add(1, fs.Actor{Known: true, UID: bob})
	c.do(tx)
	getxattr := func(name string) ([]byte, error) { return c.view().Whole().Getxattr(fs.RootIno.In(fs.Trash), name) }
	if all := must.Get(fs.ReadDeleters(0, fs.FirstCookie+2, getxattr)); all["one"].UID != alice || all["plain"].UID != bob {
		t.Errorf("the deleters are %+v", all)
	}
}

func TestTrash_NeedsItsLevel(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelTrash - 1})
	if code := c.send(&command.TendTrash{}).Err; code != fs.CodeNotSupported {
		t.Errorf("got %v", fs.FromCode(code))
	}
}

func TestTrash_SortsTheOlderVersionOfItsFirstName(t *testing.T) {
	c := withTrash(t)
	for ino := range fs.Ino(2) {
		c.file(10+ino, "f")
		c.ok(&fs.Unlink{Parent: 1, Name: "f"})
	}
	if l := must.Get(c.view().Whole().ReaddirSorted(fs.RootIno.In(fs.Trash), "", 9)); !l.Sorted || len(l.Entries) != 2 {
		t.Errorf("the sorted listing is %+v", l)
	}
}

func TestPruneTree_DeletesAtTheTimeOfTheRemoval(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeRegular, 4, 10, "f")
	c.ok(&fs.RemoveTree{Parent: 1, Name: "plain", Time: 900})
	c.do(&command.PruneTree{Top: 4, Names: []fs.Name{{Dir: 4, Name: "f"}}})
	if ctime := c.attr(10).Ctime; ctime != 900 {
		t.Errorf("the ctime is %d, want 900", ctime)
	}
}

func TestTrash_APurgeLeavesTheFileInTheLastSnapshotThatHasIt(t *testing.T) {
	c := withTrash(t)
	c.file(10, "f")
	c.ok(put(10, 0, 5))
	c.do(&command.CreateSnapshot{Name: "before"})
	c.ok(&fs.Unlink{Parent: 1, Name: "f"})
	c.reapAll(10)
	c.do(&command.CreateSnapshot{Name: "after"})
	c.purgeOldest(false)
	if l := must.Get(c.view().Whole().Layout(fs.Ino(10).In(1), 0, 5)); len(l.Extents) != 1 {
		t.Errorf("the snapshot has the extents %v", l.Extents)
	}
}

func TestOrphans_AreFoundAtAnyDepthAndNotCompactedInTheTrash(t *testing.T) {
	c := withTrash(t)
	c.make(fs.TypeDir, 4, 10, "d")
	c.make(fs.TypeRegular, 10, 11, "f")
	c.ok(put(11, 0, 5), &fs.Unlink{Parent: 10, Name: "f"}, &fs.Rmdir{Parent: 4, Name: "d"}, &fs.Rmdir{Parent: 1, Name: "plain"})
	if got := must.Get(c.view().WithOrphansBelow([]fs.Ino{4}, 9)); !slices.Equal(got, []fs.Ino{4, 10, 11}) {
		t.Errorf("the orphans are %v", got)
	}
	c.reapAll(11)
	if got := must.Get(c.view().MappedExtents(0, 0, 9)); len(got) > 0 {
		t.Errorf("the compactor gets %+v", got)
	}
}
