package state_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
	"dfs/test/tier"
)

// TestSnapshots_StayAsTheTreeWas compares each snapshot with a copy of the state that was made at the
// same moment, while random commands change the tree, and snapshots are made and removed.
func TestSnapshots_StayAsTheTreeWas(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	runs, steps := 12, 400
	if testing.Short() {
		runs = 5
	}
	compared := 0
	for seed := range uint64(runs) {
		random := rand.New(rand.NewPCG(seed, 2))
		g := statetest.NewGenerator(random.IntN)
		g.Remaps = true
		w := &snapshots{kv: state.NewMemory(), copies: map[string]*state.Memory{}, origin: map[fileByte][]fileByte{}}
		for step := range steps {
			cmd := g.Next()
			reply := w.apply(t, cmd)
			g.Observe(cmd, reply)
			switch name := fmt.Sprint(step); random.IntN(12) {
			case 0:
				if w.apply(t, &command.CreateSnapshot{Name: name, Time: fs.Time(step)}).Err == fs.CodeOK {
					w.copies[name] = w.kv.Clone()
				}
			case 1:
				for name := range w.copies {
					delete(w.copies, name)
					if reply := w.apply(t, &command.RemoveSnapshot{Name: name}); reply.Err != fs.CodeOK {
						t.Fatalf("remove snapshot %s: %v", name, reply.Err)
					}
					break
				}
			case 2, 3, 4:
				w.apply(t, &command.ForgetHistory{Records: 1 + random.IntN(20)})
			}
			if seed%4 == 0 && step == 10 { // nearly all snapshots are indexed
				w.apply(t, &command.RaiseLevel{Level: state.NewestLevel})
			}
			if seed%2 == 1 && step == steps/2 { // from here on, slots are used again
				w.apply(t, &command.RaiseLevel{Level: state.NewestLevel})
				age(t, w.kv, func(n *record.Counters) { n.LastSnapshot = fs.Trash - 3 })
			}
			if step%10 == 0 {
				compared += w.compare(t)
			}
		}
		w.forgetAll(t)
	}
	if compared < 100 {
		t.Errorf("only %d snapshots were compared", compared)
	}
}

type snapshots struct {
	kv     *state.Memory
	index  uint64
	copies map[string]*state.Memory // by the snapshot's name
	origin map[fileByte][]fileByte  // of the bytes that a Remap was given
}

// fileByte is a byte of a file, and its place in a blob. For inline data, at is its value.
type fileByte struct {
	off, at uint64
	blob    fs.BlobID
}

func bytesOfExtent(e fs.Extent) (list []fileByte) {
	for n := range e.Len {
		b := fileByte{e.Off + n, e.BlobOff + n, e.Blob}
		if e.Inline() {
			b.at = uint64(e.Data[n])
		}
		list = append(list, b)
	}
	return list
}

// fileBytes returns nothing for other inodes than regular files.
func fileBytes(v state.ScopedView, ino fs.Ino) (list []fileByte) {
	if l, err := v.Layout(ino, 0, math.MaxUint64); err == nil {
		for _, e := range l.Extents {
			list = append(list, bytesOfExtent(e)...)
		}
	}
	return list
}

func (w *snapshots) noteCopies(tx *command.Tx) {
	for _, op := range tx.Ops {
		if o, is := op.(*fs.Remap); is {
			at := o.BlobOff
			for _, e := range o.From {
				for _, b := range bytesOfExtent(e) {
					to := fileByte{b.off, at, o.Blob}
					w.origin[to], at = append(w.origin[to], b), at+1
				}
			}
		}
	}
}

func (w *snapshots) isCopy(b, of fileByte) bool {
	return b == of || slices.ContainsFunc(w.origin[b], func(from fileByte) bool { return from.blob != b.blob && w.isCopy(from, of) })
}

func (w *snapshots) apply(t *testing.T, cmd command.Command) state.Reply {
	t.Helper()
	w.index++
	if tx, is := cmd.(*command.Tx); is {
		w.noteCopies(tx)
	}
	reply, err := state.Apply(w.kv, w.index, cmd)
	if err == nil {
		err = state.Check(w.kv)
	}
	if err != nil {
		t.Fatalf("command %d, %T %+v: %v", w.index, cmd, cmd, err)
	}
	return reply
}

func (w *snapshots) compare(t *testing.T) int {
	t.Helper()
	list, err := state.NewView(w.kv).Snapshots(true)
	if err != nil || len(list) != len(w.copies) {
		t.Fatalf("%d snapshots, want %d: %v", len(list), len(w.copies), err)
	}
	for _, s := range list {
		now, then := state.NewView(w.kv).Whole(), state.NewView(w.copies[s.Name]).Whole()
		old, err := state.AllInos(w.copies[s.Name])
		if err != nil {
			t.Fatal(err)
		}
		present, err := state.AllInos(w.kv)
		if err != nil {
			t.Fatal(err)
		}
		for _, ino := range slices.Concat(old, present) {
			if got, want := describe(now, ino.In(s.ID)), describe(then, ino); got != want {
				t.Fatalf("after command %d, inode %d in snapshot %s is\n%s\nwant\n%s", w.index, ino, s.Name, got, want)
			}
			if got, want := fileBytes(now, ino.In(s.ID)), fileBytes(then, ino); !slices.EqualFunc(got, want, w.isCopy) {
				t.Fatalf("after command %d, inode %d in snapshot %s has\n%v\nwant\n%v", w.index, ino, s.Name, got, want)
			}
		}
	}
	for _, s := range list {
		if got, want := w.diff(t, s.Name), differences(t, w.copies[s.Name], w.kv); !slices.Equal(got, want) {
			t.Fatalf("after command %d, the present differs from snapshot %s in\n%q\nwant\n%q", w.index, s.Name, got, want)
		}
	}
	return len(list)
}

func (w *snapshots) diff(t *testing.T, from string) (lines []string) {
	t.Helper()
	sizes := []int{1, 3, 40, 1 << 20}
	list, err := state.NewView(w.kv).DiffInParts(from, "", sizes[w.index%4], sizes[w.index/4%4])
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range list {
		lines = append(lines, fmt.Sprintf("%c %s", c.Kind, c.Path))
	}
	slices.Sort(lines)
	return lines
}

// differences compares all directories that are in two states.
func differences(t *testing.T, before, after *state.Memory) (lines []string) {
	t.Helper()
	inos, err := state.AllInos(before)
	if err != nil {
		t.Fatal(err)
	}
	for _, ino := range inos {
		old, now := state.NewView(before), state.NewView(after)
		if a, err := old.Getattr(ino); err != nil || !a.IsDir() || a.Nlink == 0 {
			continue
		}
		if a, err := now.Getattr(ino); err != nil || a.Nlink == 0 {
			continue
		}
		path, err := now.Path(ino)
		if err != nil {
			t.Fatal(err)
		}
		names := map[string][2]fs.Attr{}
		for n, v := range []state.View{old, now} {
			list, err := v.Readdir(ino, 0, fs.ReaddirMax)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range list.Entries {
				both := names[e.Name]
				both[n] = e.Attr
				names[e.Name] = both
			}
		}
		for name, a := range names {
			kind := ""
			switch {
			case a[0].Ino == 0:
				kind = "+"
			case a[1].Ino == 0:
				kind = "-"
			case a[0].Ino != a[1].Ino, !a[0].IsDir() && a[0].Version != a[1].Version,
				a[0].IsDir() && (a[0].Mode != a[1].Mode || a[0].UID != a[1].UID || a[0].GID != a[1].GID):
				kind = "M"
			default:
				continue
			}
			lines = append(lines, kind+" "+strings.TrimSuffix(path, "/")+"/"+name)
		}
	}
	slices.Sort(lines)
	return lines
}

// forgetAll removes all snapshots, and checks that nothing remains of them.
func (w *snapshots) forgetAll(t *testing.T) {
	t.Helper()
	for name := range w.copies {
		w.apply(t, &command.RemoveSnapshot{Name: name})
	}
	for more := true; more; {
		w.apply(t, &command.ForgetHistory{Records: 100})
		var err error
		if more, err = state.NewView(w.kv).ForgettingHistory(); err != nil {
			t.Fatal(err)
		}
	}
	err := w.kv.Scan([]byte("h"), []byte("i"), func(key, _ []byte) bool {
		t.Errorf("key %x remains", key)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
}

// describe returns everything that can be read of an inode, with the inode numbers of the present.
func describe(v state.ScopedView, ino fs.Ino) string {
	a, err := v.Getattr(ino)
	text := fmt.Sprintf("%+v %v", plain(a), err)
	names, err := v.Listxattr(ino)
	text += fmt.Sprint(names, err)
	for _, name := range names {
		value, err := v.Getxattr(ino, name)
		text += fmt.Sprint(value, err)
	}
	switch a.Type {
	case fs.TypeDir:
		list, err := v.Readdir(ino, 0, fs.ReaddirMax)
		text += fmt.Sprint(list.End, err)
		for _, e := range list.Entries {
			found, err := v.Lookup(ino, e.Name)
			if !reflect.DeepEqual(found, e.Attr) {
				err = fmt.Errorf("lookup %+v, listing %+v: %w", found, e.Attr, err)
			}
			text += fmt.Sprintf(" %s=%+v@%d %v", e.Name, plain(e.Attr), e.Cookie, err)
		}
	case fs.TypeSymlink:
		target, err := v.Readlink(ino)
		text += fmt.Sprint(target, err)
	case fs.TypeRegular:
		_, err := v.Layout(ino, 0, math.MaxUint64)
		text += fmt.Sprint(err)
	}
	return text
}

// plain replaces the numbers of inodes in a snapshot by those of the present.
func plain(a fs.Attr) fs.Attr {
	_, a.Ino = a.Ino.Snapshot()
	_, a.Parent = a.Parent.Snapshot()
	return a
}

func TestSnapshots_OnlyAutomaticOnesExpireAndOnlyIfThatFreesSpace(t *testing.T) {
	c := withTails(t)
	c.store(2, 0, c.info(10))
	c.do(&command.MakeSnapshot{Name: "manual", Origin: fs.OriginManual})
	for _, step := range []struct{ name, oldest string }{{"first", ""}, {"second", "second"}} {
		c.do(&command.MakeSnapshot{Name: step.name, Origin: fs.OriginHourly})
		c.store(2, 0, c.info(10))
		if got := must.Get(c.view().OldestToFreeSpace(false)); got != step.oldest {
			t.Errorf("after snapshot %q, the one to remove is %q, want %q", step.name, got, step.oldest)
		}
	}
	c.refuse(fs.CodeNotExist, &command.ExpireSnapshot{ExpiredSnapshot: fs.ExpiredSnapshot{Name: "manual"}})
	c.do(&command.ExpireSnapshot{ExpiredSnapshot: fs.ExpiredSnapshot{Name: "second"}})
}

func TestSnapshot_ListsADirectoryThatHasLostVeryManyNames(t *testing.T) {
	const count = 1100 // a scan reads the history in windows of 1024 records
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: count})
	var create, unlink []fs.Op
	for ino := fs.Ino(2); ino < 2+count; ino++ {
		create = append(create, &fs.Create{Parent: 1, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular})
		unlink = append(unlink, &fs.Unlink{Parent: 1, Name: fmt.Sprint(ino)})
	}
	c.ok(create...)
	c.do(&command.CreateSnapshot{Name: "s"})
	c.ok(unlink...)
	if list := must.Get(must.Get(c.view().InSnapshot("s")).Names(1, 0, 2*count)); len(list) != count {
		t.Errorf("the snapshot lists %d names, want %d", len(list), count)
	}
}

func TestCreateSnapshot_NeedsAValidFreeNameAndOrigin(t *testing.T) {
	c := withTrash(t)
	for n, step := range []struct {
		cmd  command.Command
		want fs.Code
	}{
		{&command.CreateSnapshot{Name: "a/b"}, fs.CodeInvalid},
		{&command.MakeSnapshot{Name: "s", Origin: fs.OriginTemporary}, fs.CodeInvalid},
		{&command.CreateSnapshot{Name: "s"}, fs.CodeOK},
		{&command.CreateSnapshot{Name: "s"}, fs.CodeExist},
		{&command.RemoveSnapshot{Name: "s"}, fs.CodeOK},
		{&command.CreateSnapshot{Name: "s"}, fs.CodeOK},
	} {
		if got := c.send(step.cmd).Err; got != step.want {
			t.Errorf("step %d: %v, want %v", n, fs.FromCode(got), fs.FromCode(step.want))
		}
	}
	if _, err := c.view().Whole().Getattr(fs.RootIno.In(1)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the removed snapshot: %v", err)
	}
}

func TestSnapshot_RepliesWithItsOwnNumbersAndAttributes(t *testing.T) {
	c := withTails(t)
	c.dir(4, "d")
	c.make(fs.TypeDir, 4, 5, "sub")
	c.ok(put(2, 0, 5), &fs.Setxattr{Ino: 2, Name: "user.a"})
	c.do(&command.CreateSnapshot{Name: "first"})
	c.ok(size(2, 0))
	c.do(&command.CreateSnapshot{Name: "second"})
	v := c.view().Whole()
	if a := must.Get(v.Getattr(fs.Ino(4).In(1))); a.Parent != fs.RootIno.In(1) {
		t.Errorf("the parent is %d", a.Parent)
	}
	if a := must.Get(v.Layout(fs.Ino(2).In(1), 0, 5)).Attr; a.Ino != fs.Ino(2).In(1) {
		t.Errorf("the layout is that of inode %d", a.Ino)
	}
	if e := must.Get(v.Readdir(fs.RootIno.In(1), 0, 1)).Entries[0]; e.NoXattrs {
		t.Errorf("%q is listed without extended attributes", e.Name)
	}
	all := fs.RootIno.In(fs.SnapshotList)
	if mode := must.Get(v.Getattr(all)).Mode; mode&0o222 != 0 {
		t.Errorf("the list of snapshots has the mode %o", mode)
	}
	after := must.Get(v.Readdir(all, 0, 1)).Entries[0].Cookie
	if rest := must.Get(v.Readdir(all, after, 9)).Entries; len(rest) != 1 || rest[0].Name != "second" {
		t.Errorf("the second page has %+v", rest)
	}
	s, _ := c.bind(fs.Mount{Subtree: "/d"})
	session, _, err := c.view().Session(s.ID)
	must.Succeed(t, err)
	if a := must.Get(c.view().As(&session).Getattr(fs.Ino(4).In(1))); a.Parent != a.Ino {
		t.Errorf("a bound session sees the parent %d of its root", a.Parent)
	}
}

func TestSnapshotDiff_ListsADirectoryWithAnotherOwnerOrGroup(t *testing.T) {
	c := withTrash(t)
	c.do(&command.CreateSnapshot{Name: "s"})
	c.ok(&fs.Setattr{Ino: 2, Set: fs.SetUID, UID: 7}, &fs.Setattr{Ino: 4, Set: fs.SetGID, GID: 7})
	if got := must.Get(c.view().DiffInParts("s", "", 9, 999)); len(got) != 2 {
		t.Errorf("the changes are %+v", got)
	}
}

func TestSnapshotDiff_ListsEachNameOfAFileThatHasHintsForSome(t *testing.T) {
	c := newCluster(t)
	c.file(2, "old")
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.ok(&fs.Link{Ino: 2, Parent: 1, Name: "new"})
	c.do(&command.CreateSnapshot{Name: "s"})
	c.ok(put(2, 0, 1))
	if got := must.Get(c.view().DiffInParts("s", "", 9, 999)); len(got) != 2 {
		t.Errorf("the changes are %+v", got)
	}
}

func TestBackupRecords_CountOnlyTheBytesOfFilesWithAName(t *testing.T) {
	c := withTrash(t)
	b := c.info(20)
	c.file(10, "named")
	c.store(10, 0, b)
	for _, ino := range []fs.Ino{11, 12} {
		c.file(ino, "deleted")
		c.ok(&fs.Clone{Src: 10, Dst: ino, Len: 20}, &fs.Unlink{Parent: 1, Name: "deleted"})
	}
	c.ok(&fs.Allocate{Ino: 10, Off: 5, Len: 5, Mode: fs.AllocatePunch})
	c.reapAll(11) // it moves to the trash, and the other file stays an orphan
	c.do(&command.CreateSnapshot{Name: "s"})
	each := func(r state.Reader, fn func(key, value []byte)) {
		must.Succeed(t, r.Scan([]byte(record.KeysFrom), []byte(record.KeysTo), func(key, value []byte) bool {
			fn(key, value)
			return true
		}))
	}
	var live []uint64
	note := func(key, value []byte) {
		if key[0] == record.KeyBlob {
			live = append(live, must.Get(state.DecodeBlob(value)).LiveBytes)
		}
	}
	named := state.NewNamedFiles()
	each(c.kv, func(key, value []byte) { must.Succeed(t, named.Count(key, value)) })
	each(c.kv, func(key, value []byte) { note(key, must.Get(named.Filter(key, value))) })
	each(must.Get(c.view().SnapshotFiles("s")), note)
	if !slices.Equal(live, []uint64{15, 15}) {
		t.Errorf("the live bytes are %v, want 15 in the present and in the snapshot", live)
	}
}

func TestSnapshots_OwnTheBytesThatWereWrittenSinceTheOneBefore(t *testing.T) {
	c := withTails(t)
	c.do(&command.CreateSnapshot{Name: "first"})
	c.store(2, 0, c.info(20))
	c.do(&command.CreateSnapshot{Name: "second"})
	c.ok(size(2, 0))
	if list := must.Get(c.view().Snapshots(true)); list[0].Bytes != 0 || list[1].Bytes != 20 {
		t.Errorf("the snapshots are %+v", list)
	}
}

func TestSnapshots_AreLimited(t *testing.T) {
	tier.Slow.Test(t)
	c := withTails(t)
	for n := range fs.SnapshotsMax {
		c.do(&command.CreateSnapshot{Name: fmt.Sprint(n)})
	}
	if code := c.send(&command.CreateSnapshot{Name: "more"}).Err; code != fs.CodeTooLarge {
		t.Errorf("got %v", fs.FromCode(code))
	}
}

func TestExpireSnapshot_SparesAManualOneWithTheNameOfARemovedAutomaticOne(t *testing.T) {
	c := withTails(t)
	expire := &command.ExpireSnapshot{ExpiredSnapshot: fs.ExpiredSnapshot{Name: "s"}}
	c.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginHourly})
	c.do(expire)
	c.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginManual})
	if code := c.send(expire).Err; code != fs.CodeNotExist {
		t.Errorf("the repeated command: %v", fs.FromCode(code))
	}
}
