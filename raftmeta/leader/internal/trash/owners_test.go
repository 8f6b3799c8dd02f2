package trash

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/size"
)

func newWorldWithShares(t *testing.T) *world {
	w := newWorld(t)
	w.do(&command.RaiseLevel{Level: state.NewestLevel})
	return w
}

// store makes a file of a user in the root. Its name is the number of its inode.
func (w *world) store(uid, bytes uint32) fs.Ino {
	ino := w.make(fs.RootIno, fmt.Sprint(uint64(w.lastIno)+1), fs.TypeRegular, 0o644, uid)
	if id := (fs.BlobID{Session: w.session.ID, Counter: uint64(ino)}); bytes > 0 {
		tx := w.tx(&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: uint64(bytes), Blob: id}}})
		tx.Blobs = []fs.BlobInfo{{ID: id, Length: bytes, Replicas: []fs.NodeID{"a"}}}
		w.do(&command.Tx{Tx: *tx})
	}
	return ino
}

// discard moves a result of store to the trash, and returns its name.
func (w *world) discard(ino fs.Ino) string {
	name := fmt.Sprint(uint64(ino))
	w.commit(&fs.Unlink{Parent: fs.RootIno, Name: name})
	w.do(&command.Reap{Inos: []fs.Ino{ino}, Extents: 1})
	return name
}

// free has the Keeper purge so many bytes.
func (w *world) free(bytes uint64) {
	w.budget = bytes
	w.Shortage = func() (Shortage, error) { return Shortage{Reason: "test", Bytes: w.budget}, nil }
	w.work()
}

// countedReader counts the records that are read.
type countedReader struct {
	state.Reader
	reads int
}

func (r *countedReader) Get(key []byte) ([]byte, error) {
	r.reads++
	return r.Reader.Get(key)
}

func (r *countedReader) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return r.Reader.Scan(from, to, func(key, value []byte) bool { r.reads++; return fn(key, value) })
}

func TestSize_EarlyPurgeReadsOnlyWhatItTakes(t *testing.T) {
	size.Flat(t, size.N(200, 900), "names", func(n int) size.Costs {
		w := newWorldWithShares(t)
		for range n {
			w.discard(w.store(7, 1))
		}
		w.discard(w.store(8, fs.BlobMax)) // the largest share expires last
		r := &countedReader{Reader: w.kv}
		w.Local = func(fn func(state.View, uint64) error) error { return fn(state.NewView(r), w.index) }
		w.free(1)
		if left := must.Get(state.NewView(w.kv).Trash()); left.Bytes != uint64(n) {
			t.Errorf("the trash is %+v", left)
		}
		costs := size.Costs{"records read to purge one file early": float64(r.reads)}
		r.reads = 0
		w.free(uint64(n))
		w.want(fs.RootIno)
		costs["records read for each file of an early purge"] = float64(r.reads) / float64(n)
		return costs
	})
}

// The count of an older feature level reads all names, so it is the model.
func TestEarlyPurge_TakesTheSameFilesByTheStoredSharesAsByACount(t *testing.T) {
	chance := dice.Rand()
	for range 20 {
		counted, stored, upgraded := newWorld(t), newWorldWithShares(t), newWorld(t)
		worlds, total := []*world{counted, stored, upgraded}, uint64(0)
		for n := range 30 {
			uid, bytes := chance.Uint32N(4), chance.Uint32N(4)*chance.Uint32N(1<<20)
			total += uint64(bytes)
			for _, w := range worlds {
				w.discard(w.store(uid, bytes))
			}
			if n == 15 {
				upgraded.do(&command.RaiseLevel{Level: state.NewestLevel})
			}
		}
		need := chance.Uint64N(total)
		var left [][]state.TrashedName
		for _, w := range worlds {
			w.free(need)
			left = append(left, must.Get(state.NewView(w.kv).TrashedNames(state.TrashedName{}, 100)))
		}
		if !slices.Equal(left[0], left[1]) || !slices.Equal(left[0], left[2]) {
			t.Fatalf("by a count, by the shares, and after an upgrade, these names stay: %v", left)
		}
	}
}

func TestEarlyPurge_TakesNamesFromTheOwnerWhoHasTheMost(t *testing.T) {
	w := newWorldWithShares(t)
	w.NamesMax = 3
	names := []string{w.discard(w.store(7, fs.BlobMax))}
	for range 6 {
		names = append(names, w.discard(w.store(8, 0)))
	}
	w.work()
	w.want(fs.RootIno, names[0], names[5], names[6])
}

func TestEarlyPurge_DoesNotCountFilesThatASnapshotKeeps(t *testing.T) {
	w, isSpent := newWorldWithShares(t), false
	w.Spent = func(fs.Cookie) { isSpent = true }
	held := w.store(7, fs.BlobMax)
	w.do(&command.MakeSnapshot{Name: "s", Origin: fs.OriginManual})
	names := []string{w.discard(held), w.discard(w.store(7, 10)), w.discard(w.store(8, 20))}
	w.free(1)
	if w.want(fs.RootIno, names[:2]...); isSpent {
		t.Error("the trash counts as spent too early")
	}
	w.free(fs.BlobMax)
	if w.want(fs.RootIno, names[0]); !isSpent {
		t.Error("the trash does not count as spent")
	}
}

func TestEarlyPurge_TakesTheSameNamesAgainAfterAFailedCommand(t *testing.T) {
	w := newWorldWithShares(t)
	w.NamesMax = 1
	names := []string{w.discard(w.store(7, 1)), w.discard(w.store(7, 1))}
	change := w.Change
	w.Change = func(context.Context, command.Command) error { return fs.ErrUnavailable }
	if _, err := w.Step(t.Context()); err == nil {
		t.Fatal("nothing was proposed")
	}
	w.Change = change
	w.work()
	w.want(fs.RootIno, names[1])
}
