package state_test

import (
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/raftmeta/state/statetest"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/tier"
)

// knowSome returns a Partial with the records of some inodes and the entries of some directories.
func knowSome(t *testing.T, kv state.Reader, share float64) *state.Partial {
	t.Helper()
	p, v := state.NewPartial(), state.NewView(kv)
	if c, ok, err := v.Config(); ok && err == nil {
		p.MergeInline(c.InlineMax)
	}
	for ino := fs.RootIno; ino < 400; ino++ {
		records, err := v.InodeRecords(ino)
		if err != nil {
			t.Fatal(err)
		}
		if len(records) == 0 || dice.Rand().Float64() > share {
			continue
		}
		extents, err := v.ExtentRecords(ino, dice.Rand().Float64() > 0.5)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Learn(append(records, extents...), func(fs.Ino, bool) bool { return true }); err != nil {
			t.Fatal(err)
		}
		if dice.Rand().Float64() > share {
			continue
		}
		from, length := uint64(0), uint64(fs.SizeMax)
		if dice.Rand().Float64() > share { // only a part of the file
			from, length = dice.N[uint64](1<<14), dice.N[uint64](1<<14)+1
		}
		if l, err := v.Layout(ino, from, length); err == nil {
			p.LearnLayout(from, from+length, l)
		}
		if list, err := v.Readdir(ino, 0, fs.ReaddirMax); err == nil {
			p.LearnEntries(ino, list.Entries)
		}
	}
	return p
}

// A mount that applies operations to the records that it has gets what the cluster gets, or learns
// that it cannot know.
func TestPartial_GivesTheResultsOfTheCluster(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	// The cluster also refuses for reasons that a mount does not see: its own numbers, quotas,
	// blobs and sessions.
	own := map[fs.Code]bool{fs.CodeQuota: true, fs.CodeInvalid: true, fs.CodeFenced: true, fs.CodeAccess: true,
		fs.CodeReadOnly: true, fs.CodeConflict: true}
	applied, unknown, refused, followed := 0, 0, 0, 0
	for seed := range uint64(30) {
		g, kv := statetest.NewGenerator(rand.New(rand.NewPCG(seed, 2)).IntN), state.NewMemory()
		g.EnableQuotas = true
		for index := range uint64(600) {
			cmd := g.Next()
			tx, isTx := cmd.(*command.Tx)
			if isTx {
				session, _, err := state.NewView(kv).Session(tx.ID.Session)
				isTx = err == nil && session.Root == fs.RootIno // others see another parent of their root
			}
			if isTx && seed%2 == 0 { // without data, more of them can be applied
				tx.Ops = slices.DeleteFunc(tx.Ops, func(op fs.Op) bool { return fs.Changed(op) != 0 })
			}
			var p, follower *state.Partial
			var got []fs.Result
			var local error
			if isTx {
				p = knowSome(t, kv, []float64{1, 0.9, 0.5}[seed%3])
				follower = knowSome(t, kv, []float64{1, 0.9, 0.5}[seed%3])
				got, local = p.Apply(tx.Ops)
			}
			reply, err := state.Apply(kv, index+1, cmd)
			if err != nil {
				t.Fatal(err)
			}
			g.Observe(cmd, reply)
			if !isTx || reply.Tx == nil || reply.Tx.Index != index+1 {
				continue
			}
			if reply.Tx.Err == fs.CodeOK && follower.Follow(tx.Ops, tx.Blobs, reply.Tx.Index) == nil {
				followed++
				if err := follower.Differs(kv); err != nil {
					t.Fatalf("seed %d, command %d: after following %+v: %v", seed, index, tx.Ops, err)
				}
			}
			code := fs.CodeOf(local)
			switch {
			case errors.Is(local, state.ErrUnknown):
				unknown++
			case reply.Tx.Err == fs.CodeOK && local == nil:
				applied++
				if want := statetest.WithoutVersions(reply.Tx).Results; len(got) > 0 &&
					!reflect.DeepEqual(statetest.WithoutVersions(&fs.TxResult{Results: got}).Results, want) {
					t.Fatalf("seed %d, command %d: %+v\nthe mount gets %+v\nthe cluster    %+v", seed, index, tx.Ops, got, want)
				}
				if err := p.Differs(kv); err != nil {
					t.Fatalf("seed %d, command %d: %+v: %v", seed, index, tx.Ops, err)
				}
			case code == reply.Tx.Err:
				refused++
			case !own[reply.Tx.Err]:
				t.Fatalf("seed %d, command %d: %+v\nthe mount gets %v, the cluster %v", seed, index, tx.Ops, local, reply.Tx.Err)
			}
		}
	}
	t.Logf("%d transactions applied, %d refused, %d unknown; %d followed", applied, refused, unknown, followed)
	if applied < 500 || refused < 200 || unknown < 500 || followed < 1000 {
		t.Error("the test does not cover all outcomes")
	}
}

func TestPartial_WithAllNamesKnowsWhichAreFree(t *testing.T) {
	p := state.NewPartial()
	p.LearnAbsent(1, "removed") // by this mount, after the entries were read
	entry := func(name string, ino fs.Ino) fs.Dirent {
		return fs.Dirent{Name: name, Cookie: fs.Cookie(ino), Attr: fs.Attr{Ino: ino, Type: fs.TypeRegular}}
	}
	p.LearnNames(1, []fs.Dirent{entry("a", 5), entry("removed", 6)})
	late := entry("free", 7) // from an older listing
	p.LearnEntry(1, &late)
	for name, want := range map[string]fs.Ino{"a": 5, "removed": 0, "free": 0} {
		if ino, ok := p.Name(1, name); !ok || ino != want {
			t.Errorf("%s is inode %d, known: %v", name, ino, ok)
		}
	}
	if p.Whole(1) {
		t.Error("the order of the names is known")
	}
	p.ForgetNames(1, nil)
	if _, ok := p.Name(1, "free"); ok {
		t.Error("a forgotten name is known")
	}
}

func TestPartial_LearnsNoMalformedRecord(t *testing.T) {
	c := grove(t)
	inode := must.Get(c.view().InodeRecords(10))[0]
	for name, r := range map[string]fs.Record{
		"no value":      {Key: record.NameKey(2, "f")},
		"another inode": {Key: record.InodeKey(11), Value: inode.Value},
		"another kind":  {Key: record.Key1(record.KeyCookie, 10), Value: inode.Value},
	} {
		err := state.NewPartial().Learn([]fs.Record{r}, func(fs.Ino, bool) bool { return true })
		if !errors.Is(err, record.ErrBroken) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func learnRecords(t *testing.T, p *state.Partial, records []fs.Record) {
	t.Helper()
	must.Succeed(t, p.Learn(records, func(fs.Ino, bool) bool { return true }))
}

// bundleOf returns what the leader sends with the lease of an inode.
func (c *cluster) bundleOf(ino fs.Ino) []fs.Record {
	return append(must.Get(c.view().InodeRecords(ino)), must.Get(c.view().ExtentRecords(ino, true))...)
}

// partialOf returns a Partial that has some inodes, and the entries of the directories among them.
func (c *cluster) partialOf(inos ...fs.Ino) *state.Partial {
	p := state.NewPartial()
	for _, ino := range inos {
		learnRecords(c.t, p, c.bundleOf(ino))
		if a := c.attr(ino); a.IsDir() {
			p.LearnEntries(ino, must.Get(c.view().Names(ino, 0, fs.ReaddirMax)))
		}
	}
	return p
}

func TestPartial_KeepsOnlyTheRecordsOfTheNewestVersion(t *testing.T) {
	c := grove(t)
	c.ok(put(12, 0, 5), &fs.Setxattr{Ino: 12, Name: "user.old"})
	p, old := c.partialOf(12), c.bundleOf(12)
	c.ok(put(12, 5, 5), &fs.Removexattr{Ino: 12, Name: "user.old"}, &fs.Setxattr{Ino: 12, Name: "user.newer"},
		&fs.Rename{Parent: 3, Name: "both", NewParent: 2, NewName: "both"})
	for _, reply := range [][]fs.Record{c.bundleOf(12), old} {
		learnRecords(t, p, reply)
		must.Succeed(t, p.Differs(c.kv))
	}
}

func TestPartial_ReplacesAKnownNameOnlyWithAWholeListing(t *testing.T) {
	c := grove(t)
	p := c.partialOf(10)
	want := func(name string, ino fs.Ino) {
		t.Helper()
		if got, known := p.Name(2, name); !known || got != ino {
			t.Errorf("%q is inode %d, known: %v; want %d", name, got, known, ino)
		}
	}
	p.LearnAbsent(2, "f")
	p.ForgetAbsent(map[fs.Name]bool{{Dir: 2, Name: "f"}: true})
	for _, name := range []string{"f", "sub"} {
		learnRecords(t, p, must.Get(c.view().NameRecord(2, name)))
		p.LearnAbsent(2, name)
	}
	want("f", 0)
	want("sub", 4)
	p.LearnEntries(2, nil)
	want("sub", 0)
}

func TestPartial_ForgetsEverythingOfAnInode(t *testing.T) {
	c := grove(t)
	c.store(12, 0, c.info(10))
	c.ok(&fs.Setxattr{Ino: 12, Name: "user.a"})
	p := c.partialOf(2, 12)
	p.Forget(2)
	p.Forget(12)
	if p.Len() > 0 || p.Bytes() != 0 {
		t.Errorf("%d records and %d bytes are left", p.Len(), p.Bytes())
	}
}

func TestPartial_DoesNotTakeRecordsThatWereLeftOutForMissingOnes(t *testing.T) {
	c := grove(t)
	c.ok(&fs.Setxattr{Ino: 10, Name: "security.large", Value: make([]byte, state.XattrsBundled)})
	p := c.partialOf(3, 10)
	if _, err := state.NewView(p).Getxattr(10, "security.large"); !errors.Is(err, state.ErrUnknown) {
		t.Errorf("a large attribute: %v", err)
	}
	learnRecords(t, p, c.bundleOf(12)[:1]) // a bound session does not get the directories of hard links
	if _, err := p.Apply([]fs.Op{&fs.Unlink{Parent: 3, Name: "both"}}); !errors.Is(err, state.ErrUnknown) {
		t.Errorf("the removal of a hard link: %v", err)
	}
}

func TestPartial_LeavesQuotasTailsAndNamelessFilesToTheCluster(t *testing.T) {
	const in, out, sub, inside, outside, stray, linked = 2, 3, 4, 10, 11, 12, 13
	c := grove(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.make(fs.TypeRegular, in, linked, "linked")
	c.limit(fs.QuotaOf{Path: "/in"}, 100, 0)
	c.ok(&fs.Unlink{Parent: out, Name: "both"}, &fs.Link{Ino: linked, Parent: in, Name: "again"})
	s, nameless := c.bind(fs.Mount{Subtree: "/out"})
	c.as(s, func() { c.ok(&fs.Create{Ino: nameless, Type: fs.TypeRegular}) })

	p := c.partialOf(in, out, sub, inside, outside, stray, linked, nameless)
	for name, op := range map[string]fs.Op{
		"a link out of a quota":    &fs.Link{Ino: inside, Parent: out, Name: "new"},
		"a link into a quota":      &fs.Link{Ino: outside, Parent: in, Name: "new"},
		"the first link":           &fs.Link{Ino: nameless, Parent: out, Name: "new"},
		"a move into a quota":      &fs.Rename{Parent: out, Name: "f", NewParent: in, NewName: "new"},
		"a move of a former link":  &fs.Rename{Parent: sub, Name: "both", NewParent: in, NewName: "new"},
		"a move of a link":         &fs.Rename{Parent: in, Name: "linked", NewParent: sub, NewName: "new"},
		"a truncation with a tail": cutTo(inside, 0),
	} {
		if _, err := p.Apply([]fs.Op{op}); !errors.Is(err, state.ErrUnknown) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := p.Follow([]fs.Op{&fs.Create{Near: in, Ino: 20, Type: fs.TypeRegular}}, nil, 1); !errors.Is(err, state.ErrUnknown) {
		t.Errorf("a new file without a name: %v", err)
	}
	must.Get(p.Apply([]fs.Op{&fs.Rename{Parent: in, Name: "f", NewParent: sub, NewName: "new"}}))
}

func TestPartial_ListsNamesThatChangeBetweenItsPages(t *testing.T) {
	c := newCluster(t)
	for n, name := range []string{"a", "b", "c", "d"} {
		c.file(fs.Ino(2+n), name)
	}
	p := c.partialOf(1, 2, 3, 4, 5)
	for _, op := range []fs.Op{
		&fs.Rename{Parent: 1, Name: "b", NewParent: 1, NewName: "z"},
		&fs.Unlink{Parent: 1, Name: "c"},
		&fs.Link{Ino: 2, Parent: 1, Name: "c"},
	} {
		_, _, err := p.EntriesAfter(1, 0, 1)
		must.Succeed(t, err)
		c.ok(op)
		must.Get(p.Apply([]fs.Op{op}))
		must.Succeed(t, p.Differs(c.kv))
	}
}

func TestPartial_LearnsAndClaimsOnlyWhatItMay(t *testing.T) {
	c := withTails(t)
	c.ok(&fs.Setxattr{Ino: 2, Name: "user.a"})
	p := state.NewPartial()
	records := slices.Concat(c.bundleOf(1), c.bundleOf(2), c.bundleOf(3), must.Get(c.view().NameRecord(1, "a")))
	must.Succeed(t, p.Learn(records, func(ino fs.Ino, name bool) bool { return ino != 3 && !name }))
	if _, known := p.Name(1, "a"); known || p.Has(3) {
		t.Error("it has records that are not wanted")
	}
	if p.MayHaveXattrs(1) || !p.MayHaveXattrs(2) || !p.MayHaveXattrs(3) {
		t.Error("only the root is known to have no extended attributes")
	}
	p.LearnAttr(&fs.Attr{Ino: 2, Version: 77})
	if a, _ := p.Attr(2); a.Version != 77 {
		t.Errorf("the attributes are %+v", a)
	}

	p.LearnEntries(1, must.Get(c.view().Names(1, 0, 9)))
	p.ForgetNames(1, []string{"a", "absent"})
	p.ForgetAbsent(nil)
	p.ForgetNames(1, []string{"a", "b"})
	if ino, _ := p.Name(1, "a"); ino != 2 {
		t.Errorf("the name that was kept has inode %d", ino)
	}
	if ino, known := p.Name(1, "b"); known {
		t.Errorf("a forgotten name is known to have inode %d", ino)
	}
}

func TestPartial_LeavesLoopsAndLargeChangesToTheCluster(t *testing.T) {
	c := withTails(t)
	c.dir(4, "moved")
	c.dir(5, "into")
	c.scattered(2, 100)
	p := c.partialOf(1, 2, 3, 4, 5)
	p.LearnEntries(1, must.Get(c.view().Names(1, 0, 9)))
	p.LearnEntries(5, nil)
	p.LearnLayout(0, math.MaxUint64, must.Get(c.view().Layout(2, 0, fs.SizeMax)))
	for _, op := range []fs.Op{
		size(2, 0), &fs.Rename{Parent: 1, Name: "moved", NewParent: 5, NewName: "moved"},
		&fs.Create{Ino: 9, Type: fs.TypeRegular}, &fs.Allocate{Ino: 3, Len: 1, Mode: fs.AllocatePunch},
	} {
		if _, err := p.Apply([]fs.Op{op}); !errors.Is(err, state.ErrUnknown) {
			t.Errorf("%T: %v, want ErrUnknown", op, err)
		}
	}
}

func TestPartial_ContinuesAListingBehindItsCookie(t *testing.T) {
	c := withTails(t)
	p := c.partialOf(1)
	p.LearnEntries(1, must.Get(c.view().Names(1, 0, 9)))
	if list, _, err := p.EntriesAfter(1, p.Cookie(1, "a"), 9); err != nil || len(list) != 1 {
		t.Errorf("the last page has %+v: %v", list, err)
	}
}
