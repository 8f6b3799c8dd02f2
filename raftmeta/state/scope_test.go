package state_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/raftmeta/state/statetest"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/tier"
)

// as calls do with another session.
func (c *cluster) as(s fs.Session, do func()) {
	before, seq := c.s, c.seq
	c.s, c.seq = s, uint64(c.index)
	do()
	c.s, c.seq = before, seq
}

// bind opens a session that is bound to a subtree, and allocates 100 inode numbers to it.
func (c *cluster) bind(m fs.Mount) (fs.Session, fs.Ino) {
	c.t.Helper()
	s := c.do(&command.OpenSession{Mount: m}).Session
	if m.ReadOnly {
		return s, 0
	}
	return s, c.do(&command.AllocInos{Session: s.ID, Epoch: s.Epoch, N: 100}).Inos.From
}

// grove returns a cluster with the directories /in (inode 2), /in/sub (4) and /out (3), the files
// /in/f (10) and /out/f (11), and a file with names in /out and /in/sub (12).
func grove(t *testing.T) *cluster {
	c := newCluster(t)
	c.dir(2, "in")
	c.dir(3, "out")
	c.make(fs.TypeDir, 2, 4, "sub")
	c.make(fs.TypeRegular, 2, 10, "f")
	c.make(fs.TypeRegular, 3, 11, "f")
	c.make(fs.TypeRegular, 3, 12, "both")
	c.ok(&fs.Link{Ino: 12, Parent: 4, Name: "both", Time: 5})
	return c
}

func TestOpenSession_ResolvesThePathOfItsRoot(t *testing.T) {
	c := grove(t)
	c.make(fs.TypeSymlink, 1, 20, "link")
	for path, want := range map[string]any{
		"": fs.RootIno, "/": fs.RootIno, "/in": fs.Ino(2), "/in/sub": fs.Ino(4),
		"/none": fs.CodeNotExist, "/in/none/x": fs.CodeNotExist, "/in/f": fs.CodeNotDir, "/in/f/x": fs.CodeNotDir,
		"/link": fs.CodeNotDir, "in": fs.CodeInvalid, "/in/": fs.CodeInvalid, "/in/../out": fs.CodeInvalid,
	} {
		a := c.send(&command.OpenSession{Mount: fs.Mount{Subtree: path}})
		if ino, ok := want.(fs.Ino); ok && (a.Err != fs.CodeOK || a.Session.Root != ino) || !ok && a.Err != want {
			t.Errorf("OpenSession for %q: root %d, %v; want %v", path, a.Session.Root, fs.FromCode(a.Err), want)
		}
	}
}

// Tries every operation on inodes inside the subtree, outside of it, and on missing ones.
func TestBoundSession_CannotChangeInodesOutsideItsSubtree(t *testing.T) {
	type kind struct {
		op   func(dir, file fs.Ino) fs.Op // uses a directory and a file, which may be outside
		uses string                       // which of the two the operation uses
	}
	var own fs.Ino
	for name, k := range map[string]kind{
		"create":      {func(d, _ fs.Ino) fs.Op { return &fs.Create{Parent: d, Name: "n", Ino: own, Type: fs.TypeFIFO} }, "d"},
		"link":        {func(d, f fs.Ino) fs.Op { return &fs.Link{Ino: f, Parent: d, Name: "n"} }, "df"},
		"unlink":      {func(d, _ fs.Ino) fs.Op { return &fs.Unlink{Parent: d, Name: "f"} }, "d"},
		"rmdir":       {func(d, _ fs.Ino) fs.Op { return &fs.Rmdir{Parent: d, Name: "e"} }, "d"},
		"rename from": {func(d, _ fs.Ino) fs.Op { return &fs.Rename{Parent: d, Name: "f", NewParent: 4, NewName: "n"} }, "d"},
		"rename to":   {func(d, _ fs.Ino) fs.Op { return &fs.Rename{Parent: 4, Name: "both", NewParent: d, NewName: "n"} }, "d"},
		"exchange": {func(d, _ fs.Ino) fs.Op {
			return &fs.Rename{Parent: d, Name: "f", NewParent: 4, NewName: "both", Flags: fs.RenameExchange}
		}, "d"},
		"setattr":     {func(_, f fs.Ino) fs.Op { return &fs.Setattr{Ino: f, Set: fs.SetMode, Mode: 0o600} }, "f"},
		"setattr dir": {func(d, _ fs.Ino) fs.Op { return &fs.Setattr{Ino: d, Set: fs.SetMode, Mode: 0o700} }, "d"},
		"write": {func(_, f fs.Ino) fs.Op {
			return &fs.Write{Ino: f, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}}
		}, "f"},
		"allocate":     {func(_, f fs.Ino) fs.Op { return &fs.Allocate{Ino: f, Len: 5} }, "f"},
		"clone from":   {func(_, f fs.Ino) fs.Op { return &fs.Clone{Src: f, Dst: 12, Len: 1} }, "f"},
		"clone to":     {func(_, f fs.Ino) fs.Op { return &fs.Clone{Src: 12, Dst: f, Len: 1} }, "f"},
		"setxattr":     {func(_, f fs.Ino) fs.Op { return &fs.Setxattr{Ino: f, Name: "user.b"} }, "f"},
		"removexattr":  {func(_, f fs.Ino) fs.Op { return &fs.Removexattr{Ino: f, Name: "user.a"} }, "f"},
		"check":        {func(_, f fs.Ino) fs.Op { return &fs.Check{Ino: f, Version: 1} }, "f"},
		"create, then": {func(d, f fs.Ino) fs.Op { return &fs.Setattr{Ino: f} }, "f"},
	} {
		for _, place := range []struct {
			dir, file fs.Ino
			inside    bool
		}{{2, 10, true}, {3, 10, false}, {2, 11, false}, {3, 11, false}, {99, 10, false}, {2, 99, false}, {1, 10, false}} {
			c := grove(t)
			c.make(fs.TypeDir, 2, 30, "e")
			c.make(fs.TypeDir, 3, 31, "e")
			for _, ino := range []fs.Ino{10, 11} {
				c.ok(&fs.Setxattr{Ino: ino, Name: "user.a", Time: 5})
			}
			var s fs.Session
			s, own = c.bind(fs.Mount{Subtree: "/in"})
			outside := !bytes.ContainsAny([]byte(k.uses), "d") || place.dir == 2
			outside = !(outside && (!bytes.ContainsAny([]byte(k.uses), "f") || place.file == 10))
			before := c.digest()
			c.as(s, func() {
				r := c.try(k.op(place.dir, place.file))
				want := r.Err == fs.CodeOK || name == "check" && r.Err == fs.CodeConflict
				if outside {
					want = r.Err == fs.CodeAccess
				}
				if !want {
					t.Errorf("%s with directory %d and file %d: %v", name, place.dir, place.file, fs.FromCode(r.Err))
				}
			})
			if outside && c.digest() == before {
				t.Errorf("%s: the refusal was not stored as the result", name)
			}
		}
	}
}

func TestBoundSession_CreatesInodesOnlyWithItsOwnNumbers(t *testing.T) {
	c := grove(t)
	s, own := c.bind(fs.Mount{Subtree: "/in"})
	c.as(s, func() {
		for _, ino := range []fs.Ino{50, 11, own + 100} { // allocated to another session, in use, and not allocated
			c.refused(fs.CodeAccess, &fs.Create{Parent: 2, Name: "n", Ino: ino, Type: fs.TypeFIFO})
		}
		c.ok(&fs.Create{Parent: 2, Name: "n", Ino: own, Type: fs.TypeDir},
			&fs.Create{Parent: own, Name: "n", Ino: own + 1, Type: fs.TypeRegular}, // in a directory that the same transaction created
			&fs.Setattr{Ino: own + 1, Set: fs.SetMode},
			&fs.Create{Ino: own + 2, Type: fs.TypeRegular}, // without a name
			&fs.Setattr{Ino: own + 2, Set: fs.SetMode},
			&fs.Link{Ino: own + 2, Parent: own, Name: "named"})
	})
}

// A blob of another session may contain data of files outside the subtree.
func TestBoundSession_MapsItsOwnBlobsOnly(t *testing.T) {
	c := grove(t)
	secret := c.info(10)
	c.store(11, 0, secret)
	s, _ := c.bind(fs.Mount{Subtree: "/in"})
	c.as(s, func() {
		c.refused(fs.CodeAccess, &fs.Write{Ino: 10, Extents: []fs.Extent{{Len: 10, Blob: secret.ID}}})
		mixed := []fs.Extent{{Len: 1, Data: []byte("x")}, {Off: 1, Len: 10, Blob: secret.ID}}
		c.refused(fs.CodeAccess, &fs.Write{Ino: 10, Extents: mixed})
		c.store(10, 0, c.info(10))
	})
}

func TestBoundSession_DoesNotSeeTheParentOfItsRoot(t *testing.T) {
	c := grove(t)
	s, own := c.bind(fs.Mount{Subtree: "/in/sub"})
	c.as(s, func() {
		r := c.ok(&fs.Create{Parent: 4, Name: "n", Ino: own, Type: fs.TypeDir})
		if r.Parent.Parent != 4 || r.Attr.Parent != 4 {
			t.Errorf("created in directory %d, whose parent is shown as %d", r.Attr.Parent, r.Parent.Parent)
		}
	})
	record, _, err := c.view().Session(s.ID)
	if err != nil {
		t.Fatal(err)
	}
	if a, err := c.view().As(&record).Getattr(4); err != nil || a.Parent != 4 {
		t.Errorf("the parent of the root is shown as %d, %v", a.Parent, err)
	}
}

func TestReadOnlySession_ChangesNothing(t *testing.T) {
	c := grove(t)
	for _, m := range []fs.Mount{{ReadOnly: true}, {ReadOnly: true, Subtree: "/in"}} {
		s, _ := c.bind(m)
		before := c.digest()
		c.as(s, func() {
			for _, cmd := range []command.Command{c.newTx(), c.newTx(&fs.Check{Ino: 10}), c.newTx(&fs.Setattr{Ino: 10}),
				&command.AllocInos{Session: s.ID, Epoch: s.Epoch, N: 1}} {
				if a := c.send(cmd); a.Err != fs.CodeReadOnly {
					t.Errorf("%T of a read-only session: %+v", cmd, a)
				}
			}
		})
		if c.digest() != before {
			t.Error("a read-only session has changed the state")
		}
	}
}

// Every transaction that is applied after an inode was moved out of the subtree must be refused,
// even if a node has checked it before.
func TestBoundSession_LosesAccessToInodesThatAreMovedOut(t *testing.T) {
	c := grove(t)
	s, own := c.bind(fs.Mount{Subtree: "/in"})
	write := &fs.Create{Parent: 4, Name: "n", Ino: own, Type: fs.TypeFIFO}
	c.ok(&fs.Rename{Parent: 2, Name: "sub", NewParent: 3, NewName: "sub", Time: 5})
	c.as(s, func() { c.refused(fs.CodeAccess, write) })
	c.ok(&fs.Rename{Parent: 3, Name: "sub", NewParent: 2, NewName: "sub", Time: 5})
	c.as(s, func() { c.ok(write) })
	// The session stays bound to the directory when that is renamed.
	c.ok(&fs.Rename{Parent: 1, Name: "in", NewParent: 3, NewName: "moved", Time: 5})
	c.as(s, func() { c.ok(&fs.Setattr{Ino: own, Set: fs.SetMode}) })
}

func TestBoundSession_KeepsAccessToOpenUnlinkedFiles(t *testing.T) {
	c := grove(t)
	s, own := c.bind(fs.Mount{Subtree: "/in"})
	c.ok(&fs.Unlink{Parent: 3, Name: "f", Time: 5})
	c.as(s, func() {
		c.ok(&fs.Create{Parent: 2, Name: "t", Ino: own, Type: fs.TypeDir}, &fs.Create{Parent: own, Name: "t",
			Ino: own + 1, Type: fs.TypeRegular})
		c.ok(&fs.Unlink{Parent: own, Name: "t"}, &fs.Rmdir{Parent: 2, Name: "t"})
	})
	c.do(&command.Reap{Inos: []fs.Ino{own}, Extents: 9})
	c.as(s, func() {
		c.ok(&fs.Setattr{Ino: own + 1, Set: fs.SetSize, Size: 9})
		c.refused(fs.CodeAccess, &fs.Setattr{Ino: 11, Set: fs.SetSize, Size: 9}) // an orphan outside the subtree
	})
}

// A session whose root was deleted must be refused, and must not cause errors.
func TestBoundSession_CanCreateNothingAfterItsRootWasRemoved(t *testing.T) {
	c := grove(t)
	c.dir(40, "gone")
	s, own := c.bind(fs.Mount{Subtree: "/gone"})
	c.ok(&fs.Rmdir{Parent: 1, Name: "gone", Time: 5})
	c.do(&command.Reap{Inos: []fs.Ino{40}, Extents: 9})
	c.as(s, func() {
		c.refused(fs.CodeNotExist, &fs.Create{Ino: own, Type: fs.TypeRegular})
		c.refused(fs.CodeNotExist, &fs.Create{Parent: 40, Name: "n", Ino: own, Type: fs.TypeRegular})
	})
}

func TestBound_ReadsNothingOutsideTheSubtree(t *testing.T) {
	c := grove(t)
	secret := c.info(10)
	c.store(10, 0, secret)
	c.ok(&fs.Setxattr{Ino: 10, Name: "user.a", Time: 5})
	c.make(fs.TypeSymlink, 2, 20, "l")
	s := c.do(&command.OpenSession{Mount: fs.Mount{Subtree: "/in"}, Owner: fs.Owner{Scope: fs.Scope{Subtree: "/in"}}}).Session
	record, _, err := c.view().Session(s.ID)
	if err != nil {
		t.Fatal(err)
	}
	b := c.view().As(&record)
	reads := map[string]func(dir, file fs.Ino) error{
		"lookup":    func(d, _ fs.Ino) error { return errOf(b.Lookup(d, "f")) },
		"getattr":   func(_, f fs.Ino) error { return errOf(b.Getattr(f)) },
		"readdir":   func(d, _ fs.Ino) error { return errOf(b.Readdir(d, 0, 9)) },
		"layout":    func(_, f fs.Ino) error { return errOf(b.Layout(f, 0, 9)) },
		"getxattr":  func(_, f fs.Ino) error { return errOf(b.Getxattr(f, "user.a")) },
		"listxattr": func(_, f fs.Ino) error { return errOf(b.Listxattr(f)) },
		"readlink":  func(_, f fs.Ino) error { return errOf(b.Readlink(f + 10)) },
	}
	for name, read := range reads {
		if err := read(2, 10); err != nil {
			t.Errorf("%s inside the subtree: %v", name, err)
		}
		for _, at := range [][2]fs.Ino{{3, 11}, {1, 1}, {98, 99}} {
			if err := read(at[0], at[1]); !errors.Is(err, fs.ErrAccess) {
				t.Errorf("%s of the directory and file %v: %v", name, at, err)
			}
		}
	}
	if l, err := b.Layout(10, 0, 9); err != nil || l.Blobs[0].Sum != 0 || secret.Sum == 0 {
		t.Errorf("the layout contains the checksum of a blob: %+v, %v", l, err)
	}
}

func TestMaps_IsTrueOnlyForExactlyTheGivenBytes(t *testing.T) {
	c := newCluster(t)
	c.file(2, "f")
	info, other := c.info(100), c.info(100)
	tx := c.newTx(&fs.Write{Ino: 2, Time: 5, Extents: []fs.Extent{{Off: 10, Len: 20, Blob: info.ID, BlobOff: 5},
		{Off: 30, Len: 5, Blob: info.ID, BlobOff: 50},
		{Off: 35, Len: 5, Blob: other.ID, BlobOff: 55}, {Off: 50, Len: 5, Blob: other.ID, BlobOff: 60},
		{Off: 60, Len: 2, Data: []byte("ab")}}},
		&fs.Write{Ino: 2, Time: 5, Extents: []fs.Extent{{Off: 20, Len: 2, Blob: other.ID, BlobOff: 99 - 1}}},
		&fs.Write{Ino: 2, Time: 5, Extents: []fs.Extent{{Off: 20, Len: 2, Blob: info.ID, BlobOff: 15}}}) // the original bytes again, perhaps as three extents
	tx.Blobs = []fs.BlobInfo{info, other}
	if r := c.do(tx).Tx; r.Err != fs.CodeOK {
		t.Fatal(fs.FromCode(r.Err))
	}
	for _, test := range []struct {
		off        uint64
		blob       fs.BlobID
		blobOff, n uint32
		want       bool
	}{
		{10, info.ID, 5, 20, true}, {12, info.ID, 7, 3, true}, {29, info.ID, 24, 1, true},
		{10, info.ID, 5, 21, false}, {9, info.ID, 4, 3, false}, {12, info.ID, 8, 3, false}, {12, other.ID, 7, 3, false},
		{30, info.ID, 50, 6, false}, {36, other.ID, 56, 4, true}, {36, other.ID, 56, 15, false}, {60, fs.BlobID{}, 0, 2, false},
		{10, info.ID, 5, 0, false}, {80, info.ID, 5, 1, false},
	} {
		if got, err := c.view().Maps(2, test.off, test.blob, test.blobOff, test.n); err != nil || got != test.want {
			t.Errorf("Maps for %+v: %v, %v", test, got, err)
		}
	}
}

// keys returns all records that belong to an inode.
func keys(t interface{ Fatal(...any) }, kv *state.Memory) map[string]string {
	all := map[string]string{}
	for _, kind := range "acinopx" {
		err := kv.Scan([]byte{byte(kind)}, []byte{byte(kind) + 1}, func(key, value []byte) bool {
			all[string(key)] = string(value)
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// checkConfined compares the records before and after a transaction of a bound session. It returns
// an error if a record of an inode outside the subtree was changed. beneath lists the inodes
// inside.
func checkConfined(w *world, cmd command.Command, before map[string]string, beneath map[fs.Ino]bool, reply state.Reply,
	after map[string]string) error {
	for key := range after {
		ino := fs.Ino(binary.BigEndian.Uint64([]byte(key[1:])))
		_, existed := before[string(binary.BigEndian.AppendUint64([]byte("i"), uint64(ino)))]
		if after[key] != before[key] && existed && !beneath[ino] {
			return fmt.Errorf("key %q of inode %d, which lies outside the subtree, was changed by %+v (%+v)",
				key, ino, cmd, reply.Tx)
		}
	}
	for key := range before {
		if ino := fs.Ino(binary.BigEndian.Uint64([]byte(key[1:]))); after[key] == "" && !beneath[ino] {
			return fmt.Errorf("key %q of inode %d, which lies outside the subtree, was deleted by %+v", key, ino, cmd)
		}
	}
	return nil
}

// confined applies random commands and checks each transaction of a bound session. It returns how
// many of these succeeded.
func confined(t interface{ Fatal(...any) }, choose statetest.Chooser, steps int) (done int) {
	g, w := statetest.NewGenerator(choose), newWorld()
	for range steps {
		cmd := g.Next()
		var root fs.Ino
		if tx, ok := cmd.(*command.Tx); ok {
			record, live, err := state.NewView(w.kv).Session(tx.ID.Session)
			if err != nil {
				t.Fatal(err)
			}
			if live && record.Root != fs.RootIno {
				root = record.Root
			}
		}
		var before map[string]string
		beneath := map[fs.Ino]bool{}
		if root != 0 {
			before = keys(t, w.kv)
			inos, err := state.AllInos(w.kv)
			if err != nil {
				t.Fatal(err)
			}
			for _, ino := range inos {
				if beneath[ino], err = state.NewView(w.kv).Within(ino, root); err != nil { // Compare checks Within with the model
					t.Fatal(err)
				}
			}
		}
		reply, err := w.apply(cmd)
		if err != nil {
			t.Fatal(err)
		}
		g.Observe(cmd, reply)
		if root == 0 {
			continue
		}
		if err := checkConfined(w, cmd, before, beneath, reply, keys(t, w.kv)); err != nil {
			t.Fatal(err)
		}
		if reply.Tx != nil && reply.Tx.Err == fs.CodeOK {
			done++
		}
	}
	return done
}

func TestBoundSession_NeverChangesAKeyOutsideItsSubtree(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	dice.Check(t, func(t *rapid.T) {
		confined(t, func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "n") }, 60)
	})
	done := 0
	for seed := range uint64(28) {
		done += confined(t, rand.New(rand.NewPCG(seed, 7)).IntN, 250)
	}
	if done < 40 {
		t.Errorf("only %d transactions of bound sessions succeeded, which is too few for this test", done)
	}
}

// For each operation of a bound session, the state machine looks at the directories above its
// inodes. With many names or a deep tree, a transaction could take minutes on every node.
func TestBoundSession_ScopeChecksOfATransactionAreLimited(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	c := grove(t)
	own := c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: 8000}).Inos
	for done := 0; done < own.N; {
		var ops []fs.Op
		for ; done < own.N && len(ops) < fs.TxOpsMax-1; done++ {
			dir := own.From + fs.Ino(done)
			ops = append(ops, &fs.Create{Parent: 2, Name: fmt.Sprint("d", done), Ino: dir, Type: fs.TypeDir, Time: 5},
				&fs.Link{Ino: 10, Parent: dir, Name: "f", Time: 5})
		}
		c.ok(ops...)
	}
	s, _ := c.bind(fs.Mount{Subtree: "/in"})
	ops := make([]fs.Op, fs.TxOpsMax)
	for n := range ops {
		ops[n] = &fs.Setattr{Ino: 10, Set: fs.SetMode, Mode: 0o600, Time: 5}
	}
	c.as(s, func() {
		if r := c.try(ops[:8]...); r.Err != fs.CodeOK {
			t.Errorf("a transaction with a few operations: %v", fs.FromCode(r.Err))
		}
		if r := c.try(ops...); r.Err != fs.CodeTooManyExtents || r.Failed < 8 {
			t.Errorf("a transaction with as many operations as possible: %v at operation %d", fs.FromCode(r.Err), r.Failed)
		}
	})
	if r := c.try(ops...); r.Err != fs.CodeOK {
		t.Errorf("the same transaction of an unbound session: %v", fs.FromCode(r.Err))
	}
}

// An operation whose effects omit its inode could be used on any inode.
func TestScope_BindsEveryOperation(t *testing.T) {
	for _, op := range []fs.Op{&fs.Create{Parent: 99}, &fs.Link{}, &fs.Unlink{}, &fs.Rmdir{}, &fs.Rename{}, &fs.Setattr{},
		&fs.Write{}, &fs.Allocate{},
		&fs.Clone{}, &fs.Setxattr{}, &fs.Removexattr{}, &fs.Check{}, &fs.CheckName{}, &fs.Remap{}} {
		c := grove(t)
		s, _ := c.bind(fs.Mount{Subtree: "/in"})
		c.as(s, func() {
			if r := c.try(op); r.Err != fs.CodeAccess {
				t.Errorf("%v of a missing inode: %v", reflect.TypeOf(op), fs.FromCode(r.Err))
			}
		})
	}
}

func errOf[T any](_ T, err error) error { return err }

// A mount would take such records for those of the present inode.
func TestSnapshot_GivesNoRecordsForTheCacheOfAMount(t *testing.T) {
	c := grove(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	v := c.view().Whole()
	for dir, want := range map[fs.Ino]int{2: 1, fs.Ino(2).In(1): 0} {
		must.Get(v.Lookup(dir, "f"))
		inode, name := must.Get(v.InodeRecords(dir)), must.Get(v.NameRecord(dir, "f"))
		if len(inode) != want || len(name) != want {
			t.Errorf("directory %x: %d records of the inode and %d of a name, want %d", dir, len(inode), len(name), want)
		}
	}
}

func TestBoundSession_FindsOnlySnapshotsOfItsSubtreeAndPinsNothingInThem(t *testing.T) {
	c := grove(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	v := c.seenBy(c.do(openSquashed(fs.Squash{}, "/in", "/in")).Session)
	must.Get(v.Lookup(fs.Ino(2).In(fs.SnapshotList), "s"))
	if _, err := v.Lookup(fs.Ino(2).In(fs.SnapshotList), "none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing snapshot: %v", err)
	}
	if _, err := v.Lookup(fs.Ino(3).In(fs.SnapshotList), "s"); !errors.Is(err, fs.ErrAccess) {
		t.Errorf("a snapshot of a directory outside: %v", err)
	}
	for ino, want := range map[fs.Ino]bool{10: true, 11: false, fs.Ino(10).In(1): false} {
		if got := must.Get(v.Pinnable(ino)); got != want {
			t.Errorf("inode %x may be pinned: %v, want %v", ino, got, want)
		}
	}
	if !must.Get(c.view().Whole().Pinnable(999)) {
		t.Error("a session that is not bound may not pin a missing inode")
	}
}

func TestBoundSession_GetsNoStatfsOfADirectoryOutside(t *testing.T) {
	c := grove(t)
	v := c.seenBy(c.do(openSquashed(fs.Squash{}, "/in", "/in")).Session)
	must.Get(v.Statfs(2, fs.Statfs{}))
	if _, err := v.Statfs(3, fs.Statfs{}); !errors.Is(err, fs.ErrAccess) {
		t.Errorf("got %v", err)
	}
}

func TestBoundSession_GetsNoNumbersOfOuterDirectoriesWithAnInode(t *testing.T) {
	c := grove(t)
	c.limit(fs.QuotaOf{}, 100, 0)
	list := must.Get(c.view().As(&state.SessionRecord{Session: fs.Session{Root: 2}}).InodeRecords(12))
	var i record.Inode
	must.Succeed(t, record.Decode(list[0].Value, &i))
	if len(list) != 1 || i.Tree != 2 {
		t.Errorf("the session gets %d records and the quota tree %d, want 1 and 2", len(list), i.Tree)
	}
}

func TestBoundSession_UsesEarlierRangesOfItsOwnButNoLowerNumbers(t *testing.T) {
	c := withTrash(t)
	s, own := c.bind(fs.Mount{Subtree: "/plain"})
	c.do(&command.AllocInos{Session: s.ID, Epoch: s.Epoch, N: 1})
	c.as(s, func() {
		c.refused(fs.CodeAccess, &fs.Create{Parent: 4, Name: "f", Ino: own - 1, Type: fs.TypeRegular})
		c.make(fs.TypeRegular, 4, own, "f")
	})
}

func TestBoundSession_LearnsNothingAboveItsRootFromAResultOrASnapshot(t *testing.T) {
	c := withTrash(t)
	c.dir(10, "moved")
	c.do(&command.CreateSnapshot{Name: "s"})
	c.ok(&fs.Rename{Parent: 1, Name: "moved", NewParent: 4, NewName: "moved"})
	s, _ := c.bind(fs.Mount{Subtree: "/plain"})
	c.as(s, func() {
		if a := c.ok(&fs.Setattr{Ino: 4}).Attr; a.Parent != a.Ino {
			t.Errorf("the result has the parent %d", a.Parent)
		}
	})
	v := c.view().As(&state.SessionRecord{Session: s})
	if l, err := v.Readdir(fs.Ino(10).In(fs.SnapshotList), 0, 9); err != nil || len(l.Entries) > 0 {
		t.Errorf("a directory that was outside has the snapshots %+v: %v", l.Entries, err)
	}
}
