package repair

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

func TestBlobs_LeaveEarlyOnlyWhereAndAsFarAsThatHelps(t *testing.T) {
	node := func(id fs.NodeID, fastFree, slowFree uint64) fs.NodeInfo {
		return fs.NodeInfo{ID: id, State: fs.NodeAlive, Load: fs.Load{Classes: fs.NodeClasses{
			{Class: fs.ClassSSD, TotalBytes: 100, FreeBytes: fastFree}, {Class: fs.ClassHDD, TotalBytes: 100, FreeBytes: slowFree}}}}
	}
	short := shortagesOf([]fs.NodeInfo{node("tight", 5, 90), node("roomy", 20, 90), node("full", 5, 5)})
	ages := fs.Policy{Class: fs.ClassSSD, OldAfter: time.Hour, OldClass: fs.ClassHDD}
	for i, c := range []struct {
		on     fs.NodeID
		policy fs.Policy
		leaves bool
	}{{"roomy", ages, false}, {"full", ages, false}, {"tight", fs.Policy{Class: fs.ClassSSD, OldAfter: time.Hour}, false},
		{"tight", ages, true}, {"tight", ages, true}, {"tight", ages, false}} {
		b := state.BlobRecord{BlobInfo: fs.BlobInfo{Length: 10, Replicas: []fs.NodeID{c.on}}, Policy: c.policy}
		if short.relieve(&b, b.Policy.ClassOf(true)) != c.leaves {
			t.Errorf("blob %d: want %v", i, c.leaves)
		}
	}
}

func TestBlobsThatHaveNotMovedYet_CountOnEachOfTheirNodes(t *testing.T) {
	tight := func(id fs.NodeID, free uint64) fs.NodeInfo {
		return fs.NodeInfo{ID: id, State: fs.NodeAlive, Load: fs.Load{Classes: fs.NodeClasses{
			{Class: fs.ClassSSD, TotalBytes: 100, FreeBytes: free}}}}
	}
	leaving := departures{}
	leaving.add(&state.BlobRecord{BlobInfo: fs.BlobInfo{Length: 20, Replicas: []fs.NodeID{"first", "later"}},
		Policy: fs.Policy{Class: fs.ClassSSD, OldAfter: time.Hour, OldClass: fs.ClassHDD}})
	left := shortagesOf([]fs.NodeInfo{tight("first", 10), tight("later", 0), tight("other", 10)}).without(leaving)
	if len(left) != 2 || left[0].bytes != 5 || left[1].bytes != 15 {
		t.Errorf("want 5 bytes on the later node and 15 on the other, got %+v", left)
	}
}

func TestDataOfFiles_WaitsOnlyForEnoughDeletedDataAndNotForLong(t *testing.T) {
	fast := nodeClass{"n", fs.ClassSSD}
	short := shortages{{fs.NodeInfo{ID: fast.node}, fast.class, 20}}
	var late lateSpace
	for i, want := range []bool{false, true} {
		late.add(departures{fast: 10})
		if late.covers(short) != want {
			t.Errorf("after %d blobs: want %v", i+1, want)
		}
	}
	late.since = late.since.Add(-headStart)
	if late.covers(short) {
		t.Error("it still waits")
	}
	late.add(departures{fast: 10})
	if late.covers(short) {
		t.Error("old departures count again")
	}
}

func TestNewDeletions_CountAsUnsearchedWhileTheSearchRests(t *testing.T) {
	e := eviction{searched: searchInput{bytes: 1}, ended: time.Now(), next: time.Now().Add(time.Hour)}
	if rests, isCurrent := e.rests(searchInput{bytes: 2}); !rests || isCurrent {
		t.Errorf("rests: %v; the last result holds: %v", rests, isCurrent)
	}
}
