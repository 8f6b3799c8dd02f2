package journal

import (
	"slices"
	"testing"

	"dfs/fs"
)

func batchOf(ops ...fs.Op) *Batch {
	b := new(Batch)
	for _, op := range ops {
		b.Add(op, &fs.Result{})
	}
	return b
}

func TestBatch_OfABoundSessionHasFewFilesWithManyLinks(t *testing.T) {
	for root, want := range map[fs.Ino]int{fs.RootIno: OpsMax, 2: 16} {
		b := new(Batch)
		for !b.IsFull(&fs.Session{Root: root}) {
			b.Add(&fs.Link{Ino: 10, Parent: 2, Name: "f"}, &fs.Result{Attr: fs.Attr{Ino: 10, Type: fs.TypeRegular, Nlink: 3650}})
		}
		if len(b.Ops) != want {
			t.Errorf("with the root %d, a batch has %d links", root, len(b.Ops))
		}
	}
}

func TestDrop_OfACreateAlsoDropsWhatDependsOnIt(t *testing.T) {
	dir := &fs.Create{Ino: 10, Parent: 1, Name: "d", Type: fs.TypeDir}
	file := &fs.Create{Ino: 11, Parent: 10, Name: "f"}
	link := &fs.Link{Ino: 11, Parent: 2, Name: "g"}
	other := &fs.Create{Ino: 12, Parent: 1, Name: "other"}
	b := batchOf(dir, file, other, link)
	dropped, inos := b.Drop(dir)
	if !slices.Equal(dropped, []fs.Op{dir, file, link}) || !slices.Equal(b.Ops, []fs.Op{other}) {
		t.Errorf("dropped %v, kept %v", dropped, b.Ops)
	}
	if !slices.Equal(inos, []fs.Ino{1, 2, 10, 11}) {
		t.Errorf("the records of the inodes %v are wrong", inos)
	}
	if ops := b.Naming(11); len(ops) > 0 {
		t.Errorf("a dropped operation still names the file: %v", ops)
	}
}

func TestNaming_HasBothFilesOfAnExchangeButNotAReplacedFile(t *testing.T) {
	for flags, want := range map[fs.RenameFlags]int{0: 0, fs.RenameExchange: 1} {
		b := new(Batch)
		b.Add(&fs.Rename{Parent: 1, Name: "a", NewParent: 1, NewName: "b", Flags: flags},
			&fs.Result{Attr: fs.Attr{Ino: 10, Nlink: 1}, Replaced: fs.Attr{Ino: 11, Nlink: 1}})
		if moved, other := len(b.Naming(10)), len(b.Naming(11)); moved != 1 || other != want {
			t.Errorf("flags %d: %d operations name the moved file, and %d the other one", flags, moved, other)
		}
	}
}

func TestBatch_IsFullByItsSizeToo(t *testing.T) {
	b := new(Batch)
	for !b.IsFull(&fs.Session{Root: fs.RootIno}) {
		b.Add(&fs.Setxattr{Ino: 1, Name: "user.a", Value: make([]byte, 64<<10)}, &fs.Result{})
	}
	if len(b.Ops) != 16 {
		t.Errorf("it took %d values of 64 KiB", len(b.Ops))
	}
}

func TestExchange_ChangesBothFiles(t *testing.T) {
	b, op := new(Batch), &fs.Rename{Parent: 1, Name: "a", NewParent: 1, NewName: "b", Flags: fs.RenameExchange, Time: 5}
	b.Add(op, &fs.Result{Attr: fs.Attr{Ino: 10, Nlink: 1}, Replaced: fs.Attr{Ino: 11, Nlink: 1}})
	if ctimes := Ctimes([]*Batch{b}); !slices.Equal(ctimes[10], []fs.Time{5}) || !slices.Equal(ctimes[11], []fs.Time{5}) {
		t.Errorf("the ctimes are %v", ctimes)
	}
	if _, inos := b.Drop(op); !slices.Equal(inos, []fs.Ino{1, 10, 11}) {
		t.Errorf("its loss invalidates the inodes %v", inos)
	}
}

func TestDirsLosingNames_AreThoseThatLoseACommittedName(t *testing.T) {
	got := DirsLosingNames([]*Batch{batchOf(
		&fs.Unlink{Parent: 1, Name: "old"}, &fs.Create{Ino: 10, Parent: 1, Name: "new"},
		&fs.Create{Ino: 11, Parent: 2, Name: "new"}, &fs.Unlink{Parent: 2, Name: "new"},
		&fs.Rename{Parent: 3, Name: "old", NewParent: 4, NewName: "a"},
		&fs.Rename{Parent: 4, Name: "a", NewParent: 5, NewName: "b"})})
	if !got[1] || got[2] || !got[3] || !got[5] {
		t.Errorf("got %v", got)
	}
}

func TestDrop_FollowsBothNamesOfARenameAndTheFileOfALink(t *testing.T) {
	rename := &fs.Rename{Parent: 1, Name: "a", NewParent: 1, NewName: "b"}
	b := batchOf(rename, &fs.Create{Ino: 10, Parent: 1, Name: "a"}, &fs.Unlink{Parent: 1, Name: "b"})
	link, rmdir := &fs.Link{Ino: 11, Parent: 1, Name: "new"}, &fs.Rmdir{Parent: 1, Name: "d"}
	b.Add(link, &fs.Result{})
	b.Add(&fs.Unlink{Parent: 1, Name: "old"}, &fs.Result{Attr: fs.Attr{Ino: 11, Nlink: 1}})
	b.Add(rmdir, &fs.Result{Attr: fs.Attr{Ino: 12}})
	if _, inos := b.Drop(rename, link, rmdir); len(b.Ops) > 0 || !slices.Equal(inos, []fs.Ino{1, 10, 11, 12}) {
		t.Errorf("it keeps %v, and invalidates the inodes %v", b.Ops, inos)
	}
}

func TestCtimes_HaveOneTimeForEachBatch(t *testing.T) {
	got := Ctimes([]*Batch{batchOf(&fs.Create{Ino: 10, Parent: 1, Time: 5}), batchOf(&fs.Setxattr{Ino: 10, Time: 6})})
	if !slices.Equal(got[10], []fs.Time{5, 6}) {
		t.Errorf("the ctimes are %v", got)
	}
}
