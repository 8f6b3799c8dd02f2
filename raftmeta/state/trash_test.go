package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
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
	c.ok(&fs.Setxattr{Ino: 12, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)}, &fs.RemoveTree{Parent: 1, Name: "top"})
	c.do(&command.PruneTree{Top: 10, Names: []fs.Name{{Dir: 10, Name: "kept"}, {Dir: 10, Name: "scratch"}}})
	c.wantTrash(10, true, "kept")
}

func TestTrash_ARemovedTreeIsIncompleteIfADetachedPartIsNotKept(t *testing.T) {
	tier.Slow.Test(t)
	const part = fs.PathMax/2 + 2
	c := withChain(t, part)
	c.do(&command.TendTrash{})
	c.do(c.newTx(&fs.Setxattr{Ino: part + 1, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)}))
	c.do(c.newTx(&fs.RemoveTree{Parent: 1, Name: "top"}))
	upper := &command.PruneTree{Top: 2}
	for dir := fs.Ino(part - 1); dir >= 2; dir-- {
		upper.Names = append(upper.Names, fs.Name{Dir: dir, Name: "d"})
	}
	c.do(upper)
	c.wantTrash(2, false, "d")
	c.do(&command.PruneTree{Top: part, Names: []fs.Name{{Dir: part, Name: "d"}}})
	c.wantTrash(2, true, "d")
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
}
