package damage

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestSavedList_EqualsAMap(t *testing.T) {
	file := filepath.Join(t.TempDir(), "damaged")
	var l, read List
	must.Succeed(t, l.Open(file))
	want, got, chance := map[fs.BlobID]bool{}, map[fs.BlobID]bool{}, rand.New(rand.NewPCG(1, 2))
	for i := range 2000 {
		id := fs.BlobID{Session: fs.SessionID(chance.IntN(3)), Counter: chance.Uint64N(200) - 100}
		if i%2 == 0 {
			l.Add(id)
			want[id] = true
		} else {
			l.Remove(id)
			delete(want, id)
		}
	}
	must.Succeed(t, l.Save(), read.Open(file))
	for id := range read.Snapshot().All() {
		got[id] = read.Has(id)
	}
	if !maps.Equal(got, want) || l.Len() != len(want) || read.Len() != len(want) {
		t.Errorf("got %d ids, counted as %d and %d; want %d", len(got), l.Len(), read.Len(), len(want))
	}
	data := must.Get(os.ReadFile(file))
	data[5] ^= 1
	for _, bad := range [][]byte{nil, data[:9], data} {
		must.Succeed(t, os.WriteFile(file, bad, 0o600))
		if err := new(List).Open(file); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("a damaged file of %d bytes: %v", len(bad), err)
		}
	}
}

func TestUnreadable_EndsOnlyWhenASourceMayBeBack(t *testing.T) {
	var node fs.NodeInfo
	u, id := Unreadable{Members: func() []fs.NodeInfo { return []fs.NodeInfo{node} }}, fs.BlobID{Counter: 1}
	for _, step := range []struct {
		state fs.NodeState
		size  uint64
		stays bool
	}{
		{fs.NodeAlive, 2000, false}, {fs.NodeSuspect, 2001, true}, {fs.NodeAlive, 1000, true},
		{fs.NodeAlive, 2000, false}, {fs.NodeDead, 2000, true}, {fs.NodeAlive, 2000, false},
	} {
		began := u.Refresh()
		u.Add(id, began)
		node.State, node.Load.DiskTotalBytes = step.state, step.size
		u.Add(id, began) // by a search that was under way
		if u.Has(id) != step.stays {
			t.Errorf("wrong after %+v", step)
		}
	}
}

func TestBlobOnAFailedDisk_IsSoughtAgainAfterLongerAndLongerPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, id, searches := &Unreadable{Members: func() []fs.NodeInfo { return nil }}, fs.BlobID{Session: 1, Counter: 1}, 0
		for end := time.Now().Add(time.Hour); time.Now().Before(end); time.Sleep(time.Second) {
			if epoch := u.Refresh(); !u.Has(id) {
				u.Add(id, epoch)
				u.ExpectDisk()
				searches++
			}
		}
		if searches != 6 {
			t.Errorf("%d searches in an hour, want those after 0, 1, 3, 7, 15 and 31 minutes", searches)
		}
	})
}

func TestAwaitedCopies_DoNotCountAsLostAfterARestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "damaged")
	var l, read List
	must.Succeed(t, l.Open(file))
	for _, counter := range []uint64{1, 2, 3, 1000} {
		l.Await(fs.BlobID{Counter: counter})
	}
	l.Add(fs.BlobID{Counter: 2})
	l.Remove(fs.BlobID{Counter: 3})
	must.Succeed(t, l.Save(), read.Open(file))
	if read.Len() != 3 || read.Lost() != 1 {
		t.Errorf("%d of %d copies count as lost, want 1 of 3", read.Lost(), read.Len())
	}
}

func TestSave_WritesEachKindOfChange_AlsoAfterAFailure(t *testing.T) {
	dir, id := filepath.Join(t.TempDir(), "later"), fs.BlobID{Counter: 1}
	file := filepath.Join(dir, "damaged")
	var l List
	must.Succeed(t, l.Open(file))
	l.Add(id)
	if l.Save() == nil {
		t.Fatal("the list was saved without its directory")
	}
	must.Succeed(t, os.Mkdir(dir, 0o700))
	for i, change := range []func(fs.BlobID){func(fs.BlobID) {}, l.Await, l.Add, l.Remove} {
		var read List
		change(id)
		must.Succeed(t, l.Save(), read.Open(file))
		if read.Len() != l.Len() || read.Lost() != l.Lost() {
			t.Errorf("after change %d, the file has %d copies, and %d lost ones", i, read.Len(), read.Lost())
		}
	}
}
