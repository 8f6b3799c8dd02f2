package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/check"
	"dfs/raftmeta/state/internal/record"
)

// sample returns a state with records of every kind. All its inodes are different.
func sample(t *testing.T) *Memory {
	t.Helper()
	kv := record.NewMemory()
	index := uint64(0)
	do := func(cmd command.Command) {
		t.Helper()
		index++
		a, err := Apply(kv, index, cmd)
		if err != nil || a.Err != fs.CodeOK || a.Tx != nil && a.Tx.Err != fs.CodeOK {
			t.Fatalf("%+v: %+v, %v", cmd, a, err)
		}
	}
	do(&command.Init{Cluster: "c", Time: 1, Replicas: 3, MinReplicas: 2, InlineMax: 8, SessionTimeout: 9,
		Founders: []fs.NodeInfo{{ID: "n1", Addr: "h:1", Zone: "z"}, {ID: "n2", Addr: "h:1"}}})
	do(&command.OpenSession{Mount: fs.Mount{Host: "h", PID: 1, Path: "/p", Version: "v", Opened: 2}})
	do(&command.AllocInos{Session: 1, Epoch: 2, N: 20})
	for _, id := range []fs.NodeID{"n3", "n4"} {
		do(&command.PutNode{Node: fs.NodeInfo{ID: id, Addr: "h:1", Zone: "z"}, Storing: true})
	}
	do(&command.RemoveNode{Node: "n4"})
	do(&command.PutAccount{Account: fs.Account{Name: "alice", Secret: "alice-has-a-secret-here"}})
	do(&command.RevokeCertificate{Name: "laptop", Time: 1})
	do(&command.PutToken{Token: fs.JoinToken{ID: "0123456789abcdef", Role: "r", Expires: 9, Uses: 2}, Now: 1})
	blobID := func(n uint64) fs.BlobID { return fs.BlobID{Session: 1, Counter: n} }
	tx := &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 2, Replicas: 3, Ops: []fs.Op{
		&fs.Create{Parent: 1, Name: "d", Ino: 2, Type: fs.TypeDir, Mode: 0o755, Time: 3},
		&fs.Create{Parent: 2, Name: "f", Ino: 3, Type: fs.TypeRegular, Mode: 0o644, Time: 3},
		&fs.Create{Parent: 1, Name: "l", Ino: 4, Type: fs.TypeSymlink, Target: "t", Time: 3},
		&fs.Create{Ino: 5, Type: fs.TypeRegular, Time: 3},
		&fs.Create{Parent: 2, Name: "o", Ino: 6, Type: fs.TypeFIFO, Time: 3},
		&fs.Unlink{Parent: 2, Name: "o", Time: 3},
		&fs.Create{Parent: 2, Name: "h", Ino: 7, Type: fs.TypeFIFO, Time: 3},
		&fs.Link{Ino: 7, Parent: 1, Name: "h", Time: 3},
		&fs.Write{Ino: 3, Extents: []fs.Extent{{Len: 5, Blob: blobID(1)}, {Off: 9, Len: 2, Data: []byte("ab")}}, Time: 4},
		&fs.Write{Ino: 5, Extents: []fs.Extent{{Len: 5, Blob: blobID(2)}}, Time: 4},
		&fs.Setxattr{Ino: 3, Name: "user.x", Value: []byte("v"), Time: 5},
		&fs.Setxattr{Ino: 3, Name: fs.XattrACLAccess, Value: sampleACL.Encode(), Time: 5},
		&fs.Create{Parent: 2, Name: "s", Ino: 8, Type: fs.TypeDir, Time: 3, UID: 7},
	}}}
	for n, replicas := range [][]fs.NodeID{{"n1", "n2", "n3"}, {"n1", "n2"}, {"n1", "n3"}} {
		tx.Blobs = append(tx.Blobs, fs.BlobInfo{ID: blobID(uint64(n + 1)), Length: 10, Sum: 5, Replicas: replicas})
	}
	do(tx)
	do(&command.EnableQuotas{})
	do(&command.QuotaScan{Inodes: 100})
	do(&command.SetQuota{Of: fs.QuotaOf{User: true, UID: 7}, Change: fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 9}}})
	do(&command.SetQuota{Of: fs.QuotaOf{Path: "/d"}, Change: fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 90}}})
	if err := checkBoth(t, kv); err != nil {
		t.Fatal(err)
	}
	return kv
}

// codedSample is sample with a stripe of blob 1 and a parity blob.
func codedSample(t *testing.T) *Memory {
	t.Helper()
	kv := sample(t)
	for i, cmd := range []command.Command{&command.RaiseLevel{Level: record.LevelStripes},
		&command.MakeStripe{Data: []command.SetReplicas{{Blob: fs.BlobID{Session: 1, Counter: 1},
			Remove: []fs.NodeID{"n1", "n2"}}}, Sums: [][]byte{{1}},
			Parity: []fs.BlobInfo{{ID: sampleParity, Length: 10, Replicas: []fs.NodeID{"n1"}}}}} {
		if a, err := Apply(kv, uint64(90+i), cmd); err != nil || a.Err != fs.CodeOK {
			t.Fatalf("%+v: %+v, %v", cmd, a, err)
		}
	}
	if err := checkBoth(t, kv); err != nil {
		t.Fatal(err)
	}
	return kv
}

var sampleParity = fs.BlobID{Session: fs.ParitySession, Counter: 1}

// sampleACL is an ACL that agrees with the file's mode, 0640.
var sampleACL = record.ACL{{Tag: record.ACLUserObj, Perm: 6, ID: record.ACLNobody}, {Tag: record.ACLUser, Perm: 6, ID: 7},
	{Tag: record.ACLGroupObj, Perm: 4, ID: record.ACLNobody}, {Tag: record.ACLMask, Perm: 4, ID: record.ACLNobody},
	{Tag: record.ACLOther, Perm: 0, ID: record.ACLNobody}}

// checkBoth returns what Check reports. It must not matter how large the parts are in which it
// examines the state.
func checkBoth(t *testing.T, r Reader) error {
	t.Helper()
	whole := Check(r)
	for part := 1; part < 9; part++ {
		if err := check.Run(r, part, func(float64) {}); (err == nil) != (whole == nil) ||
			errors.Is(err, record.ErrBroken) != errors.Is(whole, record.ErrBroken) {
			t.Errorf("in parts of %d, Check reports: %v\nas a whole: %v", part, err, whole)
		}
	}
	return whole
}

// Check must notice if any single record is missing.
func TestCheck_ReportsEveryMissingRecord(t *testing.T) {
	kv := codedSample(t)
	kinds := map[byte]bool{}
	err := kv.Scan([]byte(record.KeysFrom), []byte(record.KeysTo), func(key, _ []byte) bool {
		kinds[key[0]] = true
		if key[0] == record.KeyResult || key[0] == record.KeyNode || key[0] == record.KeyToken ||
			key[0] == record.KeyLogin || key[0] == record.KeyRevoked { // no other record refers to these
			return true
		}
		broken := kv.Clone()
		_ = broken.Delete(key)
		if err := checkBoth(t, broken); !errors.Is(err, record.ErrBroken) {
			t.Errorf("Check without the key %q: %v", key, err)
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(kinds) != 21 {
		t.Errorf("the sample has %d kinds of keys, want 21: %v", len(kinds), kinds)
	}
}

func TestCheck_ReportsWrongRecords(t *testing.T) {
	kv := sample(t)
	id := func(n uint64) fs.BlobID { return fs.BlobID{Session: 1, Counter: n} }
	// alter changes one record in a copy of the state, which Check must report.
	alter := func(what string, key []byte, r record.Value, change func()) {
		t.Helper()
		broken := kv.Clone()
		if ok, err := record.Get(broken, key, r); err != nil || !ok {
			t.Fatalf("%s: %v, %v", what, ok, err)
		}
		change()
		_ = broken.Set(key, record.Encode(r))
		if err := checkBoth(t, broken); !errors.Is(err, record.ErrBroken) {
			t.Errorf("%s: %v", what, err)
		}
	}
	// plant adds a record to a copy of the state, which Check must report.
	plant := func(what string, key []byte, r record.Value) {
		t.Helper()
		broken := kv.Clone()
		_ = broken.Set(key, record.Encode(r))
		if err := checkBoth(t, broken); !errors.Is(err, record.ErrBroken) {
			t.Errorf("%s: %v", what, err)
		}
	}
	var i record.Inode
	for what, change := range map[string]func(){
		"number": func() { i.Ino = 9 }, "nlink": func() { i.Nlink++ }, "type": func() { i.Type = fs.TypeFIFO },
		"size": func() { i.Size = 10 }, "used": func() { i.Used++ }, "version": func() { i.Version = 0 },
		"future version": func() { i.Version += 1000 }, "parent": func() { i.Parent = 1 },
		"nameless": func() { i.Nameless = true }, "xattrs": func() { i.XattrBytes++ },
		"parent directory": func() { i.ParentDir = 1 }, "no parent directory": func() {
			i.ParentDir = 0
		}, "orphan count": func() { i.OrphanCount++ },
		"not the ACL's mode": func() { i.Mode ^= 0o10 },
	} {
		i = record.Inode{}
		alter("file: "+what, record.InodeKey(3), &i, change)
	}
	for what, change := range map[string]func(){
		"nlink": func() { i.Nlink++ }, "parent": func() { i.Parent = 2 }, "entries": func() { i.Entries++ },
		"cookie": func() { i.NextCookie-- }, "parent directory": func() {
			i.ParentDir = 1
		}, "orphan count": func() { i.OrphanCount-- },
	} {
		i = record.Inode{}
		alter("directory: "+what, record.InodeKey(2), &i, change)
	}
	for what, change := range map[string]func(){
		"orphan: no parent directory": func() { i.ParentDir = 0 }, "orphan: another parent directory": func() { i.ParentDir = 1 },
		"orphan: parent is a file": func() { i.ParentDir = 3 },
	} {
		i = record.Inode{}
		alter(what, record.InodeKey(6), &i, change)
	}
	i = record.Inode{}
	alter("hard link: parent directory", record.InodeKey(7), &i, func() { i.ParentDir = 2 })
	for what, change := range map[string]func(){
		"not counted": func() { i.Counted, i.Tree = false, 0 }, "tree": func() { i.Tree = 2 }, "no tree": func() { i.Tree = 8 },
	} {
		i = record.Inode{}
		alter("charged: "+what, record.InodeKey(3), &i, change)
	}
	for _, key := range [][]byte{record.UserKey(0), record.UserKey(7), record.TreeKey(2)} {
		var b record.Account
		for what, change := range map[string]func(){
			"bytes": func() { b.Used.Bytes++ }, "inodes": func() { b.Used.Inodes-- }, "outer": func() { b.Outer = 2 },
			"phase": func() { b.Phase = record.TreeRemoving }, "removal pending": func() {
				b.Phase, b.RemovePending = record.TreeCounted, true
			},
		} {
			b = record.Account{}
			alter(fmt.Sprintf("account %q: %s", key, what), key, &b, change)
		}
	}
	var now record.Accounting
	for what, change := range map[string]func(){
		"walking": func() { now.Walking = 0 }, "waiting": func() { now.Waiting++ }, "limited": func() {
			now.Limited++
		}, "sweep": func() { now.Walking, now.Sweep = 0, 1 },
	} {
		now = record.Accounting{}
		alter("accounting: "+what, []byte(record.KeyAccounting), &now, change)
	}
	plant("quota tree of a file", record.TreeKey(3), &record.Account{})
	plant("scan of a file", record.WalkKey(3), &record.WalkProgress{})
	var h record.ParentCount
	alter("hard link: count", record.ParentKey(7, 2), &h, func() { h.N++ })
	plant("parent directory of a missing inode", record.ParentKey(19, 2), &record.ParentCount{N: 1})
	plant("parent directory record of a file with one name", record.ParentKey(3, 2), &record.ParentCount{N: 1})
	var d record.Dentry
	for what, change := range map[string]func(){
		"ino": func() { d.Ino = 4 }, "type": func() { d.Type = fs.TypeDir }, "cookie": func() { d.Cookie++ },
	} {
		d = record.Dentry{}
		alter("dentry: "+what, record.NameKey(2, "f"), &d, change)
	}
	var e record.Entry
	alter("entry: name", record.CookieKey(2, 3), &e, func() { e.Name = "g" })
	var x record.Extent
	alter("extent: blob offset", record.ExtentKey(3, 5), &x, func() { x.BlobOff = 6 })
	alter("extent: blob", record.ExtentKey(3, 5), &x, func() { x.Blob.Counter = 2 })
	var v record.Xattr
	for what, change := range map[string]func(){
		"others first": func() { v.Value[4], v.Value[len(v.Value)-8] = record.ACLOther, record.ACLUserObj },
		"other mode":   func() { v.Value[len(v.Value)-6] = 1 },
		"version":      func() { v.Value[0] = 3 },
	} {
		v = record.Xattr{}
		alter("ACL: "+what, record.XattrKey(3, fs.XattrACLAccess), &v, change)
	}
	var j record.Token
	for what, change := range map[string]func(){
		"no use": func() { j.Uses = 0 }, "less than none": func() { j.Uses, j.Keys = -1, make([]fs.TokenHash, 2) },
		"many": func() { j.Uses = fs.TokenUsesMax + 1 }, "one key twice": func() { j.Keys = make([]fs.TokenHash, 2) },
	} {
		j = record.Token{}
		alter("token: "+what, record.TokenKey("0123456789abcdef"), &j, change)
	}
	var l record.Login
	for what, change := range map[string]func(){
		"no secret": func() { l.Secret = "" }, "directory": func() { l.Directory = "x" }, "groups": func() {
			l.Groups = make([]uint32, fs.AccountGroupsMax+1)
		},
	} {
		l = record.Login{}
		alter("account: "+what, record.LoginKey("alice"), &l, change)
	}
	plant("revoked name", record.RevokedKey("a/b"), &record.RevokedCertificate{})
	alter("extent: unknown blob", record.ExtentKey(3, 5), &x, func() { x.Blob.Counter = 77 })
	var b BlobRecord
	for what, change := range map[string]func(){
		"id": func() { b.ID.Counter = 9 }, "length": func() { b.Length++ }, "live": func() { b.LiveBytes++ },
		"wanted": func() { b.Wanted = 9 }, "under-replicated": func() { b.UnderReplicated = !b.UnderReplicated },
		"no replica": func() { b.Replicas = nil }, "twice": func() { b.Replicas[1] = "n1" },
		"on a removed node": func() { b.Replicas[1] = "n4" },
	} {
		b = record.BlobRecord{}
		alter("blob: "+what, record.BlobKey(record.KeyBlob, id(1)), &b, change)
	}
	kv = codedSample(t)
	for what, change := range map[string]func(){
		"no stripe": func() { b.Stripe = fs.BlobID{} }, "another stripe": func() { b.Stripe.Counter++ },
		"on the parity's node": func() { b.Replicas[0] = "n1" }, "wanted": func() { b.Wanted = 0 },
	} {
		b = record.BlobRecord{}
		alter("blob in a stripe: "+what, record.BlobKey(record.KeyBlob, id(1)), &b, change)
	}
	var striped StripeRecord
	for what, change := range map[string]func(){
		"id": func() { striped.Blobs[1].Counter++ }, "blob": func() { striped.Blobs[0].Counter = 2 },
		"another blob": func() { striped.Blobs = append(striped.Blobs, id(2)) },
	} {
		striped = record.StripeRecord{}
		alter("stripe: "+what, record.BlobKey(record.KeyStripe, sampleParity), &striped, change)
	}
	kv = sample(t)
	var n record.Counters
	for what, change := range map[string]func(){
		"inodes": func() { n.Stats.Inodes++ }, "live": func() { n.Stats.LiveBytes++ }, "under-replicated": func() {
			n.Stats.UnderReplicated--
		},
		"next ino": func() { n.NextIno = 5 }, "next session": func() { n.NextSession = 1 },
		"storing": func() { n.Storing++ },
	} {
		n = record.Counters{}
		alter("counters: "+what, []byte(record.KeyCounters), &n, change)
	}
	var s SessionRecord
	alter("session: done", record.SessionKey(1), &s, func() { s.Done = 2 })
	plant("orphan that has a name", record.OrphanKey(3), &record.Empty{})
	plant("orphan that does not exist", record.OrphanKey(19), &record.Empty{})
	plant("under-replicated record of a blob with enough replicas", record.BlobKey(record.KeyUnderReplicated, id(1)),
		&record.Empty{})
	plant("garbage record of a live blob", record.BlobKey(record.KeyGarbage, id(1)), &record.Garbage{})
	plant("garbage record of a missing blob", record.BlobKey(record.KeyGarbage, id(7)), &record.Garbage{})
	plant("overlapping extent", record.ExtentKey(3, 6), &record.Extent{Extent: fs.Extent{Off: 4, Len: 2, Data: []byte("xy")}})
	plant("extent beyond the size", record.ExtentKey(3, 20),
		&record.Extent{Extent: fs.Extent{Off: 18, Len: 2, Data: []byte("xy")}})
	plant("extent of a directory", record.ExtentKey(2, 2), &record.Extent{Extent: fs.Extent{Off: 0, Len: 2, Data: []byte("xy")}})
	plant("xattr of a missing inode", record.XattrKey(19, "user.x"), &record.Xattr{})
	plant("name in a file", record.NameKey(3, "x"), &record.Dentry{Ino: 4, Type: fs.TypeSymlink, Cookie: 3})
	plant("directory entry without a dentry", record.CookieKey(1, 99), &record.Entry{Name: "x", Ino: 3, Type: fs.TypeRegular})
	plant("result of a missing session", record.ResultKey(9, 1), &record.StoredResult{})
	plant("inode without a name", record.InodeKey(8),
		&record.Inode{Attr: fs.Attr{Ino: 8, Type: fs.TypeFIFO, Nlink: 1, Version: 2}})
	plant("key of an unknown kind", []byte("zzz"), &record.Empty{})
	plant("unknown global key", []byte("!zzz"), &record.Empty{})
}

func TestCheck_ReportsALoopOfDirectories(t *testing.T) {
	kv := sample(t)
	// Directory 2 contains itself, and is not in the root any more.
	_, _ = kv.Delete(record.NameKey(1, "d")), kv.Delete(record.CookieKey(1, 3))
	_ = kv.Set(record.NameKey(2, "d"), record.Encode(&record.Dentry{Ino: 2, Type: fs.TypeDir, Cookie: 4}))
	_ = kv.Set(record.CookieKey(2, 4), record.Encode(&record.Entry{Name: "d", Ino: 2, Type: fs.TypeDir}))
	rewrite := func(ino fs.Ino, change func(*record.Inode)) {
		i, err := record.ReadInode(kv, ino)
		if err != nil {
			t.Fatal(err)
		}
		change(i)
		_ = kv.Set(record.InodeKey(ino), record.Encode(i))
	}
	rewrite(1, func(i *record.Inode) { i.Nlink--; i.Entries-- })
	rewrite(2, func(i *record.Inode) { i.Nlink++; i.Entries++; i.NextCookie++; i.Parent = 2 })
	err := checkBoth(t, kv)
	if !errors.Is(err, record.ErrBroken) || !bytes.Contains([]byte(err.Error()), []byte("cannot be reached from the root")) {
		t.Errorf("Check of a directory that contains itself: %v", err)
	}
	if _, err := NewView(kv).Path(2); !errors.Is(err, record.ErrBroken) {
		t.Errorf("the path of a directory that contains itself: %v", err)
	}
	move := &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: 1, Seq: 9}, Epoch: 2, Ops: []fs.Op{
		&fs.Create{Parent: 1, Name: "n", Ino: 10, Type: fs.TypeDir},
		&fs.Rename{Parent: 1, Name: "n", NewParent: 2, NewName: "n"}}}}
	if _, err := Apply(kv, 99, move); !errors.Is(err, record.ErrBroken) {
		t.Errorf("a rename into such a directory: %v", err)
	}
}

func TestApply_ABrokenReferenceStopsTheNode(t *testing.T) {
	good := sample(t)
	for what, test := range map[string]struct {
		lost []byte
		cmd  command.Command
	}{
		"a named inode": {record.InodeKey(3), tx(&fs.Unlink{Parent: 2, Name: "f"})},
		"a mapped blob": {record.BlobKey(record.KeyBlob, fs.BlobID{Session: 1, Counter: 1}),
			tx(&fs.Setattr{Ino: 3, Set: fs.SetSize})},
		"an orphan":    {record.InodeKey(5), &command.Reap{Inos: []fs.Ino{5}, Extents: 9}},
		"the counters": {[]byte(record.KeyCounters), tx()},
	} {
		kv := good.Clone()
		_ = kv.Delete(test.lost)
		if a, err := Apply(kv, 99, test.cmd); !errors.Is(err, record.ErrBroken) {
			t.Errorf("a state without %s: %+v, %v, want %v", what, a, err, record.ErrBroken)
		}
	}
}

func tx(ops ...fs.Op) command.Command {
	return &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: 1, Seq: 2}, Epoch: 2, Replicas: 3, Ops: ops}}
}

func TestCheck_ReportsABoundedNumberOfFaults(t *testing.T) {
	kv := sample(t)
	for n := range uint64(100) {
		_ = kv.Set(fmt.Appendf(nil, "z%d", n), []byte{1})
	}
	err := Check(kv)
	if n := bytes.Count([]byte(fmt.Sprint(err)), []byte("\n")); n >= check.FaultsMax {
		t.Errorf("Check reports %d faults, want at most %d", n, check.FaultsMax)
	}
}

func TestFilesUsing_NamesTheFilesThatNeedABlob(t *testing.T) {
	v := NewView(sample(t))
	blob := func(n uint64) fs.BlobID { return fs.BlobID{Session: 1, Counter: n} }
	for _, c := range []struct {
		blobs []fs.BlobID
		limit int
		want  []string
	}{
		{[]fs.BlobID{blob(1)}, 9, []string{"/d/f"}},
		{[]fs.BlobID{blob(1), blob(2)}, 9, []string{"/d/f", "inode 5, which is deleted but still open, or in the trash"}},
		{[]fs.BlobID{blob(1), blob(2)}, 1, []string{"/d/f"}},
		{[]fs.BlobID{blob(3)}, 9, nil}, // garbage
	} {
		if got, err := v.FilesUsing(c.blobs, c.limit); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%v: %q, %v, want %q", c.blobs, got, err, c.want)
		}
	}
}

func TestApply_ARecordOfANewerVersionStopsTheNode(t *testing.T) {
	good := sample(t)
	for _, key := range [][]byte{[]byte(record.KeyConfig), []byte(record.KeyCounters), record.SessionKey(1),
		record.InodeKey(3), record.NameKey(2, "f"),
		record.ExtentKey(3, 5), record.BlobKey(record.KeyBlob, fs.BlobID{Session: 1, Counter: 1})} {
		kv := good.Clone()
		value, err := kv.Get(key)
		if err != nil || value == nil {
			t.Fatalf("the sample has no key %q: %v", key, err)
		}
		_ = kv.Set(key, append([]byte{6}, value[1:]...))
		_, err = Apply(kv, 99, tx(&fs.Setattr{Ino: 3, Set: fs.SetSize}, &fs.Unlink{Parent: 2, Name: "f"}))
		if !errors.Is(err, record.ErrFormat) {
			t.Errorf("key %q with a record of a newer version: %v", key, err)
		}
	}
}
