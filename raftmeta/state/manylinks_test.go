package state_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
	"dfs/test/tier"
)

const (
	linkedFile = 3
	firstDay   = 10
)

// withDays returns a cluster with the directory /days (inode 2). Each day has a chain of directories
// in it, named by the day's number, and a name of linkedFile at its end.
func withDays(t *testing.T, level uint64, days, depth int) *cluster {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: level})
	c.dir(2, "days")
	c.make(fs.TypeRegular, fs.RootIno, linkedFile, "f")
	var ops []fs.Op
	next := fs.Ino(firstDay)
	for day := range days {
		dir := fs.Ino(2)
		for range depth {
			ops = append(ops, &fs.Create{Parent: dir, Name: fmt.Sprint(day), Ino: next, Type: fs.TypeDir})
			dir, next = next, next+1
		}
		ops = append(ops, &fs.Link{Ino: linkedFile, Parent: dir, Name: "f"})
	}
	for some := range slices.Chunk(append(ops, &fs.Unlink{Parent: fs.RootIno, Name: "f"}), fs.TxOpsMax) {
		c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: fs.TxOpsMax})
		c.ok(some...)
	}
	return c
}

// Older nodes give up, and all nodes must decide alike.
func TestFileWithManyLinks_IsInReachFromItsLevelOn(t *testing.T) {
	tier.Slow.Test(t)
	for level, want := range map[uint64]fs.Code{
		record.LevelWholeSearches - 1: fs.CodeAccess, record.LevelWholeSearches: fs.CodeOK,
	} {
		c := withDays(t, level, record.AncestorsMax/4, 5)
		s, _ := c.bind(fs.Mount{Subtree: "/days"})
		must.Succeed(t, c.view().As(&state.SessionRecord{Session: s}).CheckRead(linkedFile))
		c.as(s, func() {
			if got := c.try(&fs.Link{Ino: linkedFile, Parent: 2, Name: "new"}).Err; got != want {
				t.Errorf("a link at level %d: %v", level, got)
			}
		})
	}
}

func TestFileWithManyLinks_IsFoundByItsLastNameOnly(t *testing.T) {
	tier.Slow.Test(t)
	const days = record.AncestorsMax + 2
	c := withDays(t, record.LevelWholeSearches, days, 1)
	c.dir(4, "volume")
	s, _ := c.bind(fs.Mount{Subtree: "/volume"})
	chmod := &fs.Setattr{Ino: linkedFile, Set: fs.SetMode, Mode: 0o600}
	c.as(s, func() { c.refused(fs.CodeAccess, chmod) })
	c.ok(&fs.Rename{Parent: 2, Name: fmt.Sprint(days - 1), NewParent: 4, NewName: "last"})
	must.Succeed(t, c.view().As(&state.SessionRecord{Session: s}).CheckRead(linkedFile))
	c.as(s, func() {
		c.ok(chmod)
		c.refused(fs.CodeTooManyExtents, slices.Repeat([]fs.Op{chmod}, 64)...)
	})
}

func TestLinkInASubtree_CostsTheSameWithManyLinks(t *testing.T) {
	cost := func(days int, subtree string) (records float64) {
		c := withDays(t, record.LevelWholeSearches, days, 5)
		s, _ := c.bind(fs.Mount{Subtree: subtree})
		c.as(s, func() { records = c.recordsOf(c.newTx(&fs.Link{Ino: linkedFile, Parent: s.Root, Name: "new"})) })
		must.Get(c.view().Lookup(s.Root, "new"))
		return records
	}
	if few, many := cost(3, "/days"), cost(300, "/days"); many > few {
		t.Errorf("among all days, a link reads %v records after 3 days, and %v after 300", few, many)
	}
	if few, many := cost(3, "/days/2"), cost(300, "/days/299"); many > few {
		t.Errorf("in the last day, a link reads %v records after 3 days, and %v after 300", few, many)
	}
}

func TestPartial_LinksAFileWhoseOtherDirectoriesAreUnknown(t *testing.T) {
	c, p := withDays(t, record.LevelWholeSearches, 2, 1), state.NewPartial()
	s, _ := c.bind(fs.Mount{Subtree: "/days"})
	for _, ino := range []fs.Ino{2, linkedFile} {
		learnRecords(t, p, must.Get(c.view().As(&state.SessionRecord{Session: s}).InodeRecords(ino)))
	}
	p.LearnAbsent(2, "new")
	results := must.Get(p.Apply([]fs.Op{&fs.Link{Ino: linkedFile, Parent: 2, Name: "new"}}))
	if results[0].Attr.Nlink != 3 {
		t.Errorf("the file has %d links", results[0].Attr.Nlink)
	}
	if _, err := p.Apply([]fs.Op{&fs.Unlink{Parent: 2, Name: "new"}}); !errors.Is(err, state.ErrUnknown) {
		t.Errorf("the mount takes the new directory for the only one: %v", err)
	}
}

func TestQuota_TakesInAFileWithManyLinksFromItsLevelOn(t *testing.T) {
	for level, want := range map[uint64]fs.Code{
		record.LevelWholeSearches - 1: fs.CodeCrossDevice, record.LevelWholeSearches: fs.CodeOK,
	} {
		c := withDays(t, level, 300, 2)
		c.limit(fs.QuotaOf{Path: "/days"}, 0, 0)
		if got := c.try(&fs.Link{Ino: linkedFile, Parent: 2, Name: "new"}).Err; got != want {
			t.Errorf("a link at level %d: %v", level, got)
		}
		must.Succeed(t, state.Check(c.kv))
	}
}

// A file with a name outside is searched again for each name inside.
func TestQuotaScan_PausesAfterLongSearches(t *testing.T) {
	tier.Slow.Test(t)
	const days = 1000
	c := withDays(t, record.LevelWholeSearches, days, 1)
	c.ok(&fs.Link{Ino: linkedFile, Parent: fs.RootIno, Name: "outside"})
	c.do(&command.EnableQuotas{})
	c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/days"}})
	for must.Get(c.view().QuotaScanning()) {
		if records := c.recordsOf(&command.QuotaScan{Inodes: 4096}); records > days*days*3/5 { // two for each directory
			t.Fatalf("one command has read %v records", records)
		}
	}
	must.Succeed(t, state.Check(c.kv))
}
