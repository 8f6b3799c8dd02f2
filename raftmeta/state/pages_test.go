package state_test

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	growth "dfs/test/size"
)

func TestSize_PagesOfADiffAndOfTheTrash(t *testing.T) {
	growth.Flat(t, growth.N(40, 4000), "names", func(n int) growth.Costs {
		c, costs := withFiles(t, n), growth.Costs{}
		diff := func(changes int) float64 {
			return c.recordsRead(func(r state.Reader) error {
				list, err := state.NewView(r).DiffInParts("s", "", 10, 150)
				if len(list) != changes {
					t.Errorf("%d changes, want %d", len(list), changes)
				}
				return err
			}) / float64(changes)
		}
		c.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginManual})
		c.file(fs.Ino(2+n), "new")
		c.ok(size(10, 0))
		costs["records read by a diff of two files, for each"] = diff(2)
		var unlinks []fs.Op
		for i := range fs.Ino(n) {
			c.ok(size(2+i, 0))
			unlinks = append(unlinks, &fs.Unlink{Parent: 1, Name: fmt.Sprint(i)})
		}
		costs["records read by a diff of all files, for each"] = diff(n + 1)

		c.do(&command.TendTrash{})
		for ops := range slices.Chunk(unlinks, 1000) {
			c.ok(ops...)
		}
		costs["records read for 10 sorted names in the trash"] = c.recordsRead(func(r state.Reader) error {
			l, err := state.NewView(r).Whole().ReaddirSorted(fs.RootIno.In(fs.Trash), "2", 10)
			if !l.Sorted || len(l.Entries) != 10 {
				t.Errorf("the page is %+v", l)
			}
			return err
		})
		return costs
	})
}

// recordsToCompare changes files between two snapshots, and returns how many records a diff and a
// delta read. The diff must have a number of names.
func (c *cluster) recordsToCompare(names int, files ...fs.Ino) (diff, delta float64) {
	c.do(&command.CreateSnapshot{Name: "a"})
	for _, ino := range files {
		c.ok(size(ino, 1))
	}
	c.do(&command.CreateSnapshot{Name: "b"})
	diff = c.recordsRead(func(r state.Reader) error {
		list, _, err := state.NewView(r).SnapshotDiff("a", "b", fs.DiffPosition{})
		if len(list) != names {
			c.t.Errorf("the changes are %v, want %d", list, names)
		}
		return err
	})
	return diff, c.recordsRead(func(r state.Reader) error {
		return state.NewView(r).WriteDelta(fs.DeltaRequest{From: "a", To: "b"}, io.Discard)
	})
}

func TestSize_ChangedFilesWithHardLinks(t *testing.T) {
	growth.Flat(t, growth.N(60, 4000), "names", func(n int) growth.Costs {
		c, dir := withFiles(t, n), fs.Ino(2+n)
		c.dir(dir, "d")
		c.ok(&fs.Link{Ino: 2, Parent: 1, Name: "a"}, &fs.Link{Ino: 2, Parent: dir, Name: "b"},
			&fs.Link{Ino: 3, Parent: dir, Name: "c"}, &fs.Unlink{Parent: dir, Name: "c"},
			&fs.Link{Ino: 4, Parent: dir, Name: "e"}, &fs.Rename{Parent: dir, Name: "e", NewParent: 1, NewName: "a"},
			&fs.Rename{Parent: 1, Name: "2", NewParent: 1, NewName: "f"})
		diff, delta := c.recordsToCompare(5, 2, 3, 4)
		return growth.Costs{"records read by a diff of three linked files": diff, "records read by their delta": delta}
	})
}

// Without hints the directory is read, but not once for each file.
func TestSize_ChangedFilesWithOldNames(t *testing.T) {
	growth.Flat(t, growth.N(40, 4000), "names", func(n int) growth.Costs {
		c := newCluster(t)
		c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: n})
		var changed []fs.Ino
		for i := range fs.Ino(n) {
			c.file(2+i, fmt.Sprint(i))
			if i%20 == 0 {
				changed = append(changed, 2+i)
			}
		}
		c.do(&command.RaiseLevel{Level: state.NewestLevel})
		diff, delta := c.recordsToCompare(len(changed), changed...)
		return growth.Costs{"records read by a diff of a 20th of the files without hints, for each name": diff / float64(n),
			"records read by their delta, for each name": delta / float64(n)}
	})
}

func TestNameHints_ReachNeitherOlderNodesNorMounts(t *testing.T) {
	for level, hinted := range map[uint64]bool{14: false, state.NewestLevel: true} {
		c := withQuotas(t, level)
		c.file(50, "linked")
		c.ok(&fs.Link{Ino: 50, Parent: 1, Name: "link"})
		parent := must.Get(c.view().InodeRecords(50))[1]
		if stored := must.Get(c.kv.Get(parent.Key)); parent.Value[0] > 1 || (stored[0] > 1) != hinted {
			t.Errorf("level %d: the parent %x is stored, and %x is sent", level, stored, parent.Value)
		}
		sent := must.Get(c.view().InodeRecords(2))[0]
		if stored := must.Get(c.kv.Get(sent.Key)); sent.Value[0] > 2 || (stored[0] > 2) != hinted {
			t.Errorf("level %d: format %d is stored, and format %d is sent", level, stored[0], sent.Value[0])
		}
	}
}

// Names are deleted repeatedly and purged in any order, before and after an upgrade.
func TestSortedTrash_HasTheEntriesOfReaddir(t *testing.T) {
	c, random, compared := withQuotas(t, 14), rand.New(rand.NewPCG(1, 2)), 0
	c.do(&command.TendTrash{})
	long, dir := strings.Repeat("z", fs.NameMax-1), fs.Ino(2).In(fs.Trash)
	names := []string{"a", "a!", "a.b", "a.~", "a0", long + "a", long + "b"}
	for step := range fs.Ino(80) {
		name := names[random.IntN(len(names))]
		if step < 2 {
			name = "a"
		} else if step == 2 {
			c.do(&command.RaiseLevel{Level: state.NewestLevel})
		}
		if random.IntN(2) == 0 {
			c.make(fs.TypeDir, 2, 10+step, name)
			c.ok(&fs.Rmdir{Parent: 2, Name: name})
		} else {
			c.make(fs.TypeRegular, 2, 10+step, name)
			c.ok(&fs.Unlink{Parent: 2, Name: name})
		}
		if all := must.Get(c.view().TrashedNames(state.TrashedName{}, 100)); len(all) > 12 {
			c.do(&command.TendTrash{Purge: []command.TrashedName{all[random.IntN(len(all))].TrashedName}})
		}
		must.Succeed(t, state.Check(c.kv))
		v := c.view().Whole()
		want := must.Get(v.Readdir(dir, 0, fs.ReaddirMax)).Entries
		slices.SortFunc(want, func(a, b fs.Dirent) int { return cmp.Compare(a.SortKey(), b.SortKey()) })
		for from := ""; len(want) > 0; from, want = want[0].SortKey()+"\x00", want[1:] {
			got := must.Get(v.ReaddirSorted(dir, from, 3))
			if !got.Sorted {
				break
			}
			compared++
			if !slices.Equal(got.Entries, want[:min(3, len(want))]) {
				t.Fatalf("step %d, from %q: %+v, want 3 of %+v", step, from, got.Entries, want)
			}
		}
	}
	if compared < 100 {
		t.Errorf("only %d pages were sorted", compared)
	}
}
