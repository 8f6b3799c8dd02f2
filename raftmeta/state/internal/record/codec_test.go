package record

import (
	"bytes"
	"encoding/hex"
	"errors"
	"maps"
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
)

// golden has a record of each kind, as it is stored on disk. These lines must never change.
var golden = map[string]struct {
	record Value
	bytes  string
}{
	"config": {&Config{Cluster: "c", Replicas: 3, MinReplicas: 2, InlineMax: 4096, SessionTimeout: 10000, Created: -1},
		"01016306048040a09c0101"},
	"counters": {&Counters{LastVersion: 1, NextIno: 300, NextSession: 3, Storing: 2, Stats: Stats{Inodes: 4, Orphans: 5, Blobs: 6,
		BlobBytes: 7, LiveBytes: 8, UnderReplicated: 9, Garbage: 10}}, "0101ac0203020405060708090a"},
	"coded waste": {&CodedWaste{Unused: 300, Dead: 2}, "01ac0202"},
	"counters with a level": {&Counters{LastVersion: 1, NextIno: 300, NextSession: 3, Storing: 2, Level: 1},
		"0201ac02030200000000000000" + "01"},
	"inode": {&Inode{Attr: fs.Attr{Ino: 2, Type: fs.TypeSymlink, Mode: 0o777, Nlink: 1, UID: 3, GID: 4, Rdev: 5, Size: 6,
		Used: 7, Atime: 8, Mtime: 9, Ctime: 10, Btime: 11, Version: 12, Parent: 13}, Entries: 14, NextCookie: 15,
		Target: "to", Nameless: true, XattrBytes: 16, ParentDir: 17, OrphanCount: 18},
		"01020aff03010304050607101214160c0d0e0f02746f01101112"},
	"charged inode": {&Inode{Attr: fs.Attr{Ino: 2, Type: fs.TypeSymlink, Mode: 0o777, Nlink: 1, UID: 3, GID: 4, Rdev: 5, Size: 6,
		Used: 7, Atime: 8, Mtime: 9, Ctime: 10, Btime: 11, Version: 12, Parent: 13}, Entries: 14, NextCookie: 15,
		Target: "to", Nameless: true, XattrBytes: 16, ParentDir: 17, OrphanCount: 18, Counted: true, Tree: 19},
		"02020aff03010304050607101214160c0d0e0f02746f0110111213"},
	"inode with a name hint": {&Inode{Attr: fs.Attr{Ino: 2, Type: fs.TypeRegular}, NameCookie: 300},
		"030208" + "00000000000000000000000000" + "00000000000000" + "0000ac02"},
	"inode after a suspension": {&Inode{Attr: fs.Attr{Ino: 2, Type: fs.TypeRegular}, ChangedAfter: 7},
		"050208" + "00000000000000000000000000" + "00000000000000" + "000000" + "000000" + "07"},
	"suspended session": {&SessionRecord{Session: fs.Session{ID: 1, Epoch: 2, Root: 6}, Done: 3, Absence: 5,
		Suspended: true, Suspension: 7}, "05010203" + "00000000000000" + "00000000" + "0600" + "feffffffffffffffff01" + "070500"},
	"sorted trash": {&Trash{Clock: 1, NextCookie: 5, SortedFrom: 4}, "02010500000004"},
	"account": {&Account{Used: fs.Usage{Bytes: 300, Inodes: 1}, Limits: fs.Limits{Bytes: 2, Inodes: 3},
		Outer: 4, Phase: TreeCounted,
		RemovePending: true}, "01ac02010203040201"},
	"searching":  {&Accounting{Waiting: 1, NextTree: 6, NextOrphan: 7}, "0400000001000000000607"},
	"accounting": {&Accounting{NextUncounted: 300, Walking: 2, Sweep: 3, Waiting: 4, Limited: 5}, "01ac0202030405"},
	"progress":   {&WalkProgress{Past: 300}, "01ac02"},
	"home":       {&ParentCount{N: 1}, "0101"},
	"hints":      {&ParentCount{N: 1, Cookies: []fs.Cookie{5}}, "02010105"},
	"dentry":     {&Dentry{Ino: 2, Type: fs.TypeDir, Cookie: 3}, "01020403"},
	"entry":      {&Entry{Name: "n", Ino: 2, Type: fs.TypeRegular}, "01016e0208"},
	"extent":     {&Extent{fs.Extent{Off: 1, Len: 2, Blob: fs.BlobID{Session: 3, Counter: 4}, BlobOff: 5}}, "010102030405"},
	"inline":     {&Extent{fs.Extent{Off: 1, Len: 2, Data: []byte("ab")}}, "0101020000026162"},
	"xattr":      {&Xattr{[]byte("v")}, "010176"},
	"session": {&SessionRecord{Session: fs.Session{ID: 1, Epoch: 2, Root: 6}, Done: 3, Mount: fs.Mount{Host: "h", PID: 4,
		Path: "/p", Version: "v", Opened: 5, Subtree: "/s", ReadOnly: true},
		Owner: fs.Owner{Name: "n", Role: "r", Scope: fs.Scope{Subtree: "/t", ReadOnly: true}},
		Inos:  []fs.InoRange{{From: 7, N: 8}}}, "01010203016808022f7001760a022f7301016e0172022f740106010710"},
	"session that is away": {&SessionRecord{Session: fs.Session{ID: 1, Epoch: 2, Root: 6}, Done: 3, Absence: 5},
		"02010203" + "00000000000000" + "00000000" + "060005"},
	"answer": {&StoredResult{[]byte{9}}, "010109"},
	"node":   {&Node{Addr: "a", Zone: "z", Storing: true, Removed: true}, "010161017a0101"},
	"blob": {&BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 2}, Length: 3, Sum: 4,
		Replicas: []fs.NodeID{"n"}}, Wanted: 3, LiveBytes: 5, Seq: 6, Index: 7, UnderReplicated: true},
		"010102030400000001016e0605060701"},
	"garbage": {&Garbage{Since: 300}, "01ac02"},
	"mark":    {&Empty{}, "01"},
	"counters with snapshots": {&Counters{LastVersion: 1, NextIno: 300, NextSession: 3, Storing: 2, Level: 4,
		LastSnapshot: 3, Newest: 2, HistoryBytes: 300},
		"0301ac02030200000000000000" + "04" + "0302ac02"},
	"counters with stripes": {&Counters{LastVersion: 1, NextIno: 300, NextSession: 3, Storing: 2, Level: 6,
		Stats: Stats{CodedBytes: 300}},
		"0401ac02030200000000000000" + "06" + "000000ac02"},
	"blob in a stripe": {&BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 2}, Length: 3, Sum: 4,
		Replicas: []fs.NodeID{"n"}}, Wanted: 1, LiveBytes: 5, Seq: 6, Index: 7,
		Stripe: fs.BlobID{Session: 8, Counter: 9}}, "020102030400000001016e02050607000809"},
	"blob with a policy": {&BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 2}, Length: 3, Sum: 4,
		Replicas: []fs.NodeID{"n"}}, Wanted: 1, LiveBytes: 5, Seq: 6, Index: 7, Policy: fs.Policy{Replicas: 1,
		Code: "off", Placement: "z", Compress: "on"}, Mapped: 8, Misplaced: true},
		"030102030400000001016e0205060700" + "0000" + "02036f6666017a026f6e" + "0801"},
	"tree with a policy": {&Account{Used: fs.Usage{Bytes: 1}, Outer: 2, Phase: TreeCounted,
		Policy: fs.Policy{Replicas: 1}, NoQuota: true}, "0201000000020200" + "02000000" + "01"},
	"policies": {&Policies{Trees: 1, Raised: 2, Lowered: 3, Scanned: 300, Placed: 4, Compressed: 5},
		"01010203ac020405"},
	"stripe": {&StripeRecord{Data: 1, Blobs: []fs.BlobID{{Session: 1, Counter: 2}, {Session: 3, Counter: 4}},
		Sums: [][]byte{{5, 6}}, Dissolving: true},
		"010202010203040102050601"},
	"snapshot": {&Snapshot{Name: "s", Time: 1, Removed: true}, "0101730201"},
	"login": {&Login{fs.Account{Secret: "s", Directory: "/d", ReadOnly: true, Root: true, UID: 300, GID: 1,
		Groups: []uint32{2, 3}, Expires: 4}},
		"010173022f640101ac020102020308"},
	"revoked":  {&RevokedCertificate{300}, "01d804"},
	"schedule": {&Schedule{fs.SnapshotSchedule{Hourly: 1, Daily: 2}}, "010204"},
}

func TestRecords_HaveTheEncodingOfVersion1(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(golden)) {
		g := golden[name]
		got := EncodeFrozen(g.record)
		if hex.EncodeToString(got) != g.bytes {
			t.Errorf("%s is encoded as %x, want %s", name, got, g.bytes)
		}
		fresh := blank(g.record)
		if err := Decode(got, fresh); err != nil || !bytes.Equal(EncodeFrozen(fresh), got) {
			t.Errorf("%s is decoded as %+v, %v", name, fresh, err)
		}
		future := append([]byte{newestVersion(g.record) + 1}, got[1:]...)
		if err := Decode(future, fresh); !errors.Is(err, ErrFormat) {
			t.Errorf("%s of a newer version: %v", name, err)
		}
		if err := Decode(append(got, 0), fresh); !errors.Is(err, ErrBroken) {
			t.Errorf("%s with an extra byte: %v", name, err)
		}
		for n := range got {
			if err := Decode(got[:n], fresh); err == nil {
				t.Errorf("%s is decoded although it was truncated to %d bytes", name, n)
			}
		}
	}
}

// blank returns an empty record of the same kind.
func blank(r Value) Value { return reflect.New(reflect.TypeOf(r).Elem()).Interface().(Value) }

// No decoder may panic, whatever the store returns. A decoded record must stay the same when it is
// encoded and decoded again.
func FuzzRecords(f *testing.F) {
	kinds := slices.Sorted(maps.Keys(golden))
	for n, name := range kinds {
		f.Add(n, Encode(golden[name].record))
		f.Add(n, EncodeFrozen(golden[name].record))
	}
	f.Fuzz(func(t *testing.T, n int, data []byte) {
		kind := golden[kinds[uint(n)%uint(len(kinds))]].record
		r := blank(kind)
		if Decode(data, r) != nil {
			return
		}
		once := Encode(r)
		again := blank(kind)
		if err := Decode(once, again); err != nil || !bytes.Equal(Encode(again), once) || !reflect.DeepEqual(again, r) {
			t.Fatalf("%T: %x is decoded as %+v, and after encoding it as %+v, %v", r, data, r, again, err)
		}
	})
}
