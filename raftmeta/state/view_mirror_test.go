package state_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	"dfs/test/must"
)

func TestBackupMark_OfAnOlderBackupIsThatOfItsSession(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for _, opened := range []fs.Time{10, 20} {
		c.do(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, Opened: opened}})
	}
	if mark := must.Get(c.view().BackupMark(25)); mark != 20 {
		t.Errorf("the mark is %d, want 20", mark)
	}
}

// Files of an old feature level have no hint that leads to their name.
func TestDelta_FindsTheNamesOfFilesWithoutAHint(t *testing.T) {
	c := newCluster(t)
	c.file(2, "written")
	c.file(3, "renamed")
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.ok(put(2, 0, 5), put(3, 0, 5), &fs.Rename{Parent: 1, Name: "renamed", NewParent: 1, NewName: "new", Time: c.tick()})
	var stream bytes.Buffer
	var found []command.Found
	must.Succeed(t, c.view().WriteDelta(fs.DeltaRequest{From: "s", To: fs.DeltaPresent, Path: "/"}, &stream))
	must.Succeed(t, command.ReadDeltas(&stream, func(d *command.Delta) error { found = append(found, d.Found...); return nil }))
	for ino, name := range map[fs.Ino]string{2: "written", 3: "renamed"} {
		if !slices.Contains(found, command.Found{Ino: ino, At: fs.Name{Dir: 1, Name: name}}) {
			t.Errorf("the delta has only %v, want %q", found, name)
		}
	}
}

func TestDescendsFrom_FindsEachContradictionWithoutAMark(t *testing.T) {
	type records struct {
		n record.Counters
		i record.Inode
		b record.BlobRecord
	}
	viewWith := func(change func(*records)) state.View {
		r := records{n: record.Counters{NextIno: 9, NextSession: 9, Level: 9}}
		r.i.Attr = fs.Attr{Ino: 2, Type: fs.TypeRegular, Nlink: 1, Version: 9}
		r.b.BlobInfo = fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 1}, Length: 9}
		change(&r)
		kv := state.NewMemory()
		must.Succeed(t, errors.Join(kv.Set([]byte(record.KeyCounters), record.Encode(&r.n)),
			kv.Set(record.InodeKey(2), record.Encode(&r.i)), kv.Set(record.BlobKey(record.KeyBlob, r.b.ID), record.Encode(&r.b))))
		return state.NewView(kv)
	}
	before := viewWith(func(*records) {})
	if !must.Get(viewWith(func(r *records) { r.i.Version, r.i.Ctime = 10, 1 }).DescendsFrom(before, 0)) {
		t.Error("an ordinary change is a contradiction")
	}
	for name, change := range map[string]func(*records){
		"fewer inodes":     func(r *records) { r.n.NextIno-- },
		"fewer sessions":   func(r *records) { r.n.NextSession-- },
		"a lower level":    func(r *records) { r.n.Level-- },
		"another type":     func(r *records) { r.i.Type = fs.TypeFIFO },
		"another birth":    func(r *records) { r.i.Btime++ },
		"a lower version":  func(r *records) { r.i.Version-- },
		"another ctime":    func(r *records) { r.i.Ctime++ },
		"another checksum": func(r *records) { r.b.Sum++ },
		"another length":   func(r *records) { r.b.Length++ },
	} {
		if must.Get(viewWith(change).DescendsFrom(before, 0)) {
			t.Errorf("%s is no contradiction", name)
		}
	}
}

// opsOfDelta returns the operations that lead from an earlier state to the present one.
func (c *cluster) opsOfDelta(before *state.Memory, again ...fs.Ino) (ops []fs.Op) {
	var stream bytes.Buffer
	must.Succeed(c.t, c.view().WriteDeltaAgain(state.NewView(before), "/", again, &stream))
	must.Succeed(c.t, command.ReadDeltas(&stream, func(d *command.Delta) error { ops = append(ops, d.Ops...); return nil }))
	return ops
}

func TestDelta_NeverPermitsMoreThanTheOldOrTheNewInode(t *testing.T) {
	otherACL := &fs.Setxattr{Ino: listed, Name: fs.XattrACLAccess, Value: acl(t, "u::rw- u:1000:rw- g::--- m::rw- o::---")}
	for _, change := range []fs.Op{
		&fs.Setattr{Ino: public, Set: fs.SetMode, Mode: 0o600}, &fs.Setattr{Ino: secret, Set: fs.SetUID, UID: bob},
		&fs.Setattr{Ino: ofStaff, Set: fs.SetGID, GID: guests}, otherACL,
	} {
		c := shared(t)
		before := c.kv.Clone()
		ino := c.ok(change).Attr.Ino
		ops := c.opsOfDelta(before)
		if o, is := ops[0].(*fs.Setattr); !is || *o != (fs.Setattr{Ino: ino, Set: fs.SetMode}) {
			t.Errorf("after %+v, the delta begins with %+v", change, ops[0])
		}
		for _, op := range ops {
			if o, is := op.(*fs.Setattr); is && ino == listed && o.Mode != 0 {
				t.Errorf("the file gets the mode %o without its ACL", o.Mode)
			}
		}
	}
}

// A write would remove capabilities, and a new entry would inherit a default ACL.
func TestDelta_SetsCapabilitiesAndDefaultACLsAfterTheContent(t *testing.T) {
	for name, ino := range map[string]fs.Ino{fs.CapabilityXattr: public, fs.XattrACLDefault: home} {
		c := shared(t)
		c.ok(&fs.Setxattr{Ino: ino, Name: name, Value: acl(t, "u::rwx g::--- o::---")})
		before := c.kv.Clone()
		c.ok(&fs.Setattr{Ino: ino, Time: c.tick()})
		ops := c.opsOfDelta(before)
		_, removes := ops[0].(*fs.Removexattr)
		if _, sets := ops[len(ops)-1].(*fs.Setxattr); !removes || !sets {
			t.Errorf("%s: the delta begins with %T, and ends with %T", name, ops[0], ops[len(ops)-1])
		}
	}
}

func TestDelta_BringsACopyUpToDate(t *testing.T) {
	inBlob := func(counter, off uint64) fs.Op {
		return &fs.Write{Ino: 2, Extents: []fs.Extent{{Len: 5, Blob: fs.BlobID{Session: 1, Counter: counter}, BlobOff: off}}}
	}
	write := func(off uint64, data string) fs.Op { return &fs.Write{Ino: 2, Extents: []fs.Extent{inline(off, data)}} }
	for name, r := range map[string]struct{ inSource, inCopy fs.Op }{
		"another blob":          {inSource: inBlob(2, 0)},
		"another part of it":    {inSource: inBlob(1, 5)},
		"other inline data":     {inSource: write(20, "new")},
		"a device":              {inSource: &fs.Create{Parent: 1, Name: "device", Ino: 9, Type: fs.TypeChar, Rdev: 7}},
		"an unknown content":    {inCopy: write(15, "junk")},
		"a file that was fixed": {inSource: &fs.Unlink{Parent: 1, Name: "b"}},
	} {
		source, target := withTails(t), withTails(t)
		for _, c := range []*cluster{source, target} {
			c.store(2, 0, c.info(10))
			c.store(2, 10, c.info(5))
			c.ok(write(20, "old"), setFlags(3, fs.Immutable))
		}
		before, again := source.kv.Clone(), []fs.Ino(nil)
		if r.inCopy != nil {
			target.ok(r.inCopy)
			again = []fs.Ino{2}
		} else {
			source.ok(setFlags(3, 0), r.inSource)
		}
		target.ok(source.opsOfDelta(before, again...)...)
		if got, want := spell(target.extents(2)), spell(source.extents(2)); got != want {
			t.Errorf("%s: the copy has the extents %s, want %s", name, got, want)
		}
		if o, is := r.inSource.(*fs.Create); is && target.attr(o.Ino).Rdev != o.Rdev {
			t.Errorf("%s: the copy has %+v", name, target.attr(o.Ino))
		}
	}
}

func TestDelta_RefusesADirectoryThatIsGoneOrReplaced(t *testing.T) {
	c := withTrash(t)
	c.do(&command.CreateSnapshot{Name: "s"})
	c.ok(&fs.Rename{Parent: 1, Name: "one", NewParent: 1, NewName: "plain"})
	for path, want := range map[string]error{"/one": fs.ErrNotExist, "/plain": fs.ErrStale} {
		err := c.view().WriteDelta(fs.DeltaRequest{From: "s", To: fs.DeltaPresent, Path: path}, new(bytes.Buffer))
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
}

func TestMirror_LetsOnlyItsWriterChangeFiles(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	writer := fs.MirrorWriterPrefix + "w"
	c.do(&command.SetMirror{Mirror: fs.Mirror{Version: 1, Role: fs.MirrorFollowing, Writer: writer}})
	for path, want := range map[string]bool{writer: false, "/mnt": true} {
		if s := c.do(&command.OpenSession{Mount: fs.Mount{Path: path}}).Session; s.ReadOnly != want {
			t.Errorf("the session of %q is read-only: %v", path, s.ReadOnly)
		}
	}
}

func TestDelta_FindsNewDataUnderARepeatedVersion(t *testing.T) {
	lost, recovered := withTails(t), withTails(t)
	lost.ok(&fs.Write{Ino: 2, Extents: []fs.Extent{inline(0, "old")}, Time: 200})
	recovered.ok(&fs.Write{Ino: 2, Extents: []fs.Extent{inline(0, "new")}, Time: 300})
	lost.ok(recovered.opsOfDelta(lost.kv)...)
	if got := string(lost.extents(2)[0].Data); got != "new" {
		t.Errorf("the copy has %q", got)
	}
}

func TestDelta_RemovesSeveralNamesOfAFileThatStays(t *testing.T) {
	source, target := withTails(t), withTails(t)
	for _, c := range []*cluster{source, target} {
		c.ok(&fs.Link{Ino: 2, Parent: 1, Name: "second"}, &fs.Link{Ino: 2, Parent: 1, Name: "third"})
	}
	before := source.kv.Clone()
	source.ok(&fs.Unlink{Parent: 1, Name: "second"}, &fs.Unlink{Parent: 1, Name: "third"})
	const parking = 9
	target.ok(&fs.Create{Parent: 1, Name: "parking", Ino: parking, Type: fs.TypeDir})
	for _, op := range source.opsOfDelta(before) {
		if o, is := op.(*fs.Rename); is && o.NewParent == command.DeltaParking {
			o.NewParent = parking
		}
		if o, is := op.(*fs.Unlink); is && o.Parent == command.DeltaParking {
			o.Parent = parking
		}
		target.ok(op)
	}
	if names := target.attr(2).Nlink; names != 1 {
		t.Errorf("the copy has %d names", names)
	}
}
