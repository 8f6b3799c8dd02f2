package disks

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/tier"
)

func flipByte(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		text[10] ^= 1
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func mustList(t *testing.T, s blob.Store) []blob.Entry {
	t.Helper()
	list, err := s.List(t.Context(), fs.BlobID{}, blob.ListMax)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestDrainedDisk_HasNoBlobsAndNoneIsLost(t *testing.T) {
	m := newMachine(t, 3, 0)
	s := m.open()
	blobs := fill(t, s, 1000)
	staged := blob.New(blobtest.ID(3, 1), []byte("staged"))
	if _, err := s.Stage(t.Context(), blobtest.Tx(3, 7), staged); err != nil {
		t.Fatal(err)
	}
	before := mustList(t, s)
	for _, path := range m.paths[:2] {
		if err := s.Change(path, fs.DiskDrain); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "the disk is empty", func() bool {
			if n := missing(t, s, blobs[:100]); n > 0 {
				t.Fatalf("%d blobs are missing while they are moved", n)
			}
			if list := mustList(t, s); !slices.Equal(list, before) {
				t.Fatalf("while blobs are moved, the list has %d entries instead of %d, or others", len(list), len(before))
			}
			return stateOf(t, s, path).Blobs == 0
		})
	}
	if n := missing(t, s, blobs); n > 0 {
		t.Errorf("%d blobs are missing", n)
	}
	if m.moved.Load() == 0 {
		t.Error("the node was not told that blobs were moved")
	}
	if err := s.Change(m.paths[0], fs.DiskUndrain); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the disk gets blobs again", func() bool {
		b := blob.New(blobtest.ID(4, dice.Rand().Uint64()), []byte("x"))
		if _, err := s.Stage(t.Context(), blobtest.Tx(4, 1), b); err != nil {
			t.Fatal(err)
		}
		return stateOf(t, s, m.paths[0]).Blobs > 0
	})
}

func TestDrain_WithoutSpaceElsewhere_KeepsTheBlobs(t *testing.T) {
	m := newMachine(t, 1, 0)
	m.paths = append(m.paths, "/mnt/small")
	m.plug("/mnt/small", 50_000)
	s := m.open()
	blobs := fill(t, s, 200)
	if err := s.Change(m.paths[0], fs.DiskDrain); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the small disk is full", func() bool { return stateOf(t, s, "/mnt/small").Blobs >= 49 })
	if n := missing(t, s, blobs); n > 0 {
		t.Errorf("%d blobs are missing", n)
	}
}

// A move is interrupted before and after each step, and the node is started again. The blob must
// still be there, in a state in which settle does not drop it by mistake.
func TestMoveInterruptedAtAnyStep_KeepsTheBlob(t *testing.T) {
	for _, live := range []bool{true, false} {
		steps := []string{"move.read", "move.stage", "move.commit", "move.drop"}
		for _, step := range steps {
			for _, when := range []string{".before", ".after"} {
				if !live && step == "move.commit" {
					continue
				}
				name := "staged, "
				if live {
					name = "live, "
				}
				t.Run(name+step+when, func(t *testing.T) { testInterruptedMove(t, live, step+when) })
			}
		}
	}
}

func testInterruptedMove(t *testing.T, live bool, at string) {
	m := newMachine(t, 2, 0)
	var reached atomic.Bool
	dead := errors.New("the process has died")
	m.faults = func(step string) error {
		if step == at {
			reached.Store(true)
		}
		if reached.Load() {
			return dead
		}
		return nil
	}
	s := m.open()
	b, tx := blob.New(blobtest.ID(1, 1), blobtest.Bytes(100_000, 1)), blobtest.Tx(1, 1)
	if _, err := s.Stage(t.Context(), tx, b); err != nil {
		t.Fatal(err)
	}
	want := blob.Entry{ID: b.ID, Length: 100_000, Sum: b.Sums.Root(), Staged: true, Tx: tx}
	if live {
		if err := s.Commit(t.Context(), []fs.BlobID{b.ID}); err != nil {
			t.Fatal(err)
		}
		want.Staged, want.Tx = false, blob.Tx{}
	}
	from := slices.IndexFunc(m.paths, func(p string) bool { return stateOf(t, s, p).Blobs == 1 })
	if err := s.Change(m.paths[from], fs.DiskDrain); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the move reaches the step", reached.Load)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	m.faults = nil
	s = m.open()
	if got := mustList(t, s); !slices.Equal(got, []blob.Entry{want}) {
		t.Errorf("after the restart the list is\n%+v, want\n%+v", got, want)
	}
	// What settle does with copies that the metadata does not list here must not cost the blob while
	// the metadata is old: it drops copies with the label of a heal, but not live ones.
	if err := s.Drop(t.Context(), []blob.Staged{{ID: b.ID, Tx: moveTx().ID}}); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the disk is empty", func() bool {
		if n := missing(t, s, []*blob.Blob{b}); n > 0 {
			t.Fatal("the blob is missing")
		}
		return stateOf(t, s, m.paths[from]).Blobs == 0
	})
	if got := mustList(t, s); !slices.Equal(got, []blob.Entry{want}) {
		t.Errorf("after the drain the list is\n%+v, want\n%+v", got, want)
	}
}

// A disk returns after its blobs were replaced on others.
func TestBlobOnTwoDisks_LosesOneCopy(t *testing.T) {
	m := newMachine(t, 2, 0)
	var blobs []*blob.Blob
	for i := range 50 { // each is live on one of the disks, and staged on the other
		b := blob.New(blobtest.ID(1, uint64(i+1)), blobtest.Bytes(1000, uint64(i)))
		blobs = append(blobs, b)
		for _, path := range m.paths {
			if _, err := m.disk(path).Stage(t.Context(), moveTx(), b); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.disk(m.paths[i%2]).Commit(t.Context(), []fs.BlobID{b.ID}); err != nil {
			t.Fatal(err)
		}
	}
	s := m.open()
	must.Happen(t, waitMax, "each blob is on one disk", func() bool {
		if list := mustList(t, s); len(list) != len(blobs) {
			t.Fatalf("the list has %d blobs", len(list))
		}
		u, err := s.Usage(t.Context())
		return err == nil && u.Blobs == uint64(len(blobs))
	})
	if n := missing(t, s, blobs); n > 0 {
		t.Errorf("%d blobs are missing", n)
	}
	for _, e := range mustList(t, s) {
		if e.Staged {
			t.Errorf("blob %s is not live any more", e.ID)
		}
	}
}

func TestBlobOnTwoDisks_LosesItsDamagedCopy(t *testing.T) {
	m := newMachine(t, 2, 0)
	var blobs []*blob.Blob
	for i := range 16 { // some are damaged on the disk that keeps them, and some on the other
		b := blob.New(blobtest.ID(1, uint64(i+1)), blobtest.Bytes(1000, uint64(i)))
		blobs = append(blobs, b)
		for _, path := range m.paths {
			must.Get(m.disk(path).Stage(t.Context(), moveTx(), b))
		}
		if !m.disk(m.paths[0]).Damage(b.ID, 5) {
			t.Fatal("the blob cannot be damaged")
		}
	}
	s := m.open()
	must.Happen(t, waitMax, "each blob is on one disk", func() bool {
		if len(m.bad) > 0 {
			t.Fatalf("blob %s is reported as damaged, although one copy is sound", <-m.bad)
		}
		mustList(t, s)
		u, err := s.Usage(t.Context())
		return err == nil && u.Blobs == uint64(len(blobs))
	})
	if n := missing(t, s, blobs); n > 0 {
		t.Errorf("%d blobs are missing", n)
	}
}

// A copy that a repair has staged must stay staged: the leader counts on it before the metadata
// lists it.
func TestMove_KeepsTheLabelOfARepair(t *testing.T) {
	repair := blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: 9}, Epoch: 1}
	m := newMachine(t, 2, 0)
	s := m.open()
	b := fill(t, s, 1)[0]
	from := slices.IndexFunc(m.paths, func(p string) bool { return stateOf(t, s, p).Blobs == 1 })
	if _, err := m.disk(m.paths[1-from]).Stage(t.Context(), repair, b); err != nil {
		t.Fatal(err)
	}
	if err := s.Change(m.paths[from], fs.DiskDrain); err != nil {
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the disk is empty", func() bool { return stateOf(t, s, m.paths[from]).Blobs == 0 })
	if list := mustList(t, s); len(list) != 1 || list[0].Tx != repair {
		t.Errorf("the blob is listed as %+v", list)
	}
}

// Random calls must have the same results as on a single store, while blobs move between the disks.
func TestRandomCalls_HaveTheSameResultsAsOnOneDisk(t *testing.T) {
	tier.Slow.Test(t)
	seed := dice.Rand().Uint64()
	t.Logf("seed %d", seed)
	chance := rand.New(rand.NewPCG(seed, 1))
	m := newMachine(t, 4, 0)
	s := m.open()
	one := memstore.New(memstore.Config{Node: "n1"})
	sessions := []fs.SessionID{1, 1, 1, blob.HealSession, blob.RepairSession}
	tx := func() blob.Tx {
		return blob.Tx{ID: fs.TxID{Session: sessions[chance.IntN(len(sessions))], Seq: 1 + chance.Uint64N(5)}, Epoch: 1}
	}
	for i := range 20_000 {
		id := blobtest.ID(1, 1+chance.Uint64N(40))
		var call func(blob.Store) error
		switch what := chance.IntN(20); {
		case what < 9:
			b, tx := blob.New(id, []byte(id.String())), tx()
			call = func(s blob.Store) error { _, err := s.Stage(t.Context(), tx, b); return err }
		case what < 13:
			call = func(s blob.Store) error { return s.Commit(t.Context(), []fs.BlobID{id}) }
		case what < 17:
			d := blob.Staged{ID: id, Tx: tx().ID}
			if chance.IntN(3) == 0 {
				d.Tx = fs.TxID{}
			}
			call = func(s blob.Store) error { return s.Drop(t.Context(), []blob.Staged{d}) }
		case what < 18:
			call = func(s blob.Store) error { return s.Delete(t.Context(), []fs.BlobID{id}) }
		default:
			change := fs.DiskDrain
			if chance.IntN(2) == 0 {
				change = fs.DiskUndrain
			}
			if path := m.paths[chance.IntN(3)]; i%10 == 0 { // the fourth one is never drained
				if err := s.Change(path, change); err != nil {
					t.Fatal(err)
				}
			}
			continue
		}
		if a, b := call(s), call(one); a != nil || b != nil {
			t.Fatalf("call %d: %v; on one disk: %v", i, a, b)
		}
		if got, want := mustList(t, s), mustList(t, one); !slices.Equal(got, want) {
			t.Fatalf("after call %d the list is\n%+v, on one disk\n%+v", i, got, want)
		}
	}
	if s.moved.Load() < 100 {
		t.Errorf("only %d blobs were moved, so the test shows little", s.moved.Load())
	}
}

// List has read the first disk, and reads the second one only after the blob was copied from there to
// the first one.
func TestList_DuringAMoveFindsTheBlob(t *testing.T) {
	m := newMachine(t, 2, 0)
	dropping := make(chan struct{}, 1)
	m.faults = func(step string) error {
		if step == "move.drop.before" {
			dropping <- struct{}{}
		}
		return nil
	}
	s := m.open()
	first, second := m.disk(m.paths[0]), m.disk(m.paths[1])
	b := blob.New(blobtest.ID(1, 1), []byte("b"))
	if _, err := second.Stage(t.Context(), moveTx(), b); err != nil {
		t.Fatal(err)
	}
	if err := second.Commit(t.Context(), []fs.BlobID{b.ID}); err != nil {
		t.Fatal(err)
	}
	var begun atomic.Bool
	move := func() {
		if !begun.CompareAndSwap(false, true) {
			return // the move lists the disk, too
		}
		if err := s.Change(m.paths[1], fs.DiskDrain); err != nil {
			t.Error(err)
		}
		must.Happen(t, waitMax, "the blob is on the first disk", func() bool {
			list, err := first.Store.List(t.Context(), fs.BlobID{}, 1)
			return err == nil && len(list) == 1 && !list[0].Staged
		})
		select {
		case <-dropping:
			t.Error("the blob is deleted during the list")
		case <-time.After(50 * time.Millisecond):
		}
	}
	second.onList.Store(&move)
	if list := mustList(t, s); len(list) != 1 {
		t.Errorf("the list has %d blobs", len(list))
	}
	must.Happen(t, waitMax, "the disk is empty", func() bool { return stateOf(t, s, m.paths[1]).Blobs == 0 })
}

// The keeper replaces a damaged blob, so that it can be moved.
func TestDrain_ReportsADamagedBlob(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	b := fill(t, s, 1)[0]
	from := slices.IndexFunc(m.paths, func(p string) bool { return stateOf(t, s, p).Blobs == 1 })
	if !m.disk(m.paths[from]).Damage(b.ID, 5) {
		t.Fatal("the blob cannot be damaged")
	}
	if err := s.Change(m.paths[from], fs.DiskDrain); err != nil {
		t.Fatal(err)
	}
	if id := <-m.bad; id != b.ID {
		t.Errorf("blob %s is reported", id)
	}
	if _, err := s.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: blob.HealSession, Seq: 5}, Epoch: 1}, b); err != nil {
		t.Fatal(err)
	}
	if err := s.Change(m.paths[from], fs.DiskDrain); err != nil { // does not wait for the next attempt
		t.Fatal(err)
	}
	must.Happen(t, waitMax, "the disk is empty", func() bool { return stateOf(t, s, m.paths[from]).Blobs == 0 })
	if missing(t, s, []*blob.Blob{b}) != 0 {
		t.Error("the blob is missing")
	}
}

func TestDrain_MovesTheRestAndSaysWhatItLeaves(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	fill(t, s, 40)
	lost := mustList(t, m.disk(m.paths[0]))[0].ID
	s.cfg.IsDamaged = func(id fs.BlobID) bool { return id == lost }
	must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
	must.Happen(t, waitMax, "only the damaged blob is left", func() bool {
		d := stateOf(t, s, m.paths[0])
		return d.Blobs == 1 && d.Unmovable == 1 && d.Error != ""
	})
}

func TestGet_FindsABlobThatMovesToADiskThatWasAlreadyAsked(t *testing.T) {
	m := newMachine(t, 2, 0)
	s := m.open()
	blobs := fill(t, s, 1)
	first, second := m.paths[0], m.paths[1] // in the order in which Get asks them
	if stateOf(t, s, first).Blobs == 0 {
		first, second = second, first
	}
	drain := func(path string) {
		must.Succeed(t, s.Change(path, fs.DiskDrain))
		must.Happen(t, waitMax, "the disk is empty", func() bool { return stateOf(t, s, path).Blobs == 0 })
		must.Succeed(t, s.Change(path, fs.DiskUndrain))
	}
	drain(first)
	m.disk(first).onMiss.Store(new(func() { drain(second) }))
	if missing(t, s, blobs) > 0 {
		t.Error("the blob is missing")
	}
	if stateOf(t, s, first).Blobs != 1 {
		t.Error("the blob has not moved during the Get")
	}
}

// The operator may end a drain while its moves are under way.
func TestMove_DoesNotChooseTheDiskThatHasTheBlob(t *testing.T) {
	s := newMachine(t, 1, 0).open()
	blobs := fill(t, s, 1)
	id := blobs[0].ID
	if err := s.move(t.Context(), orderOf(s, id)[0], id); !errors.Is(err, fs.ErrNoSpace) || missing(t, s, blobs) > 0 {
		t.Errorf("got %v, or the blob is missing", err)
	}
}

func TestMove_KeepsTheOldCopyIfTheNewOneIsGone(t *testing.T) {
	m, id := newMachine(t, 2, 0), blobtest.ID(1, 1)
	var disks []member
	m.faults = func(step string) error {
		if step == "move.commit.before" {
			return disks[1].store.Delete(t.Context(), []fs.BlobID{id})
		}
		return nil
	}
	s := m.open()
	blobs := fill(t, s, 1)
	disks = orderOf(s, id)
	if err := s.move(t.Context(), disks[0], id); !errors.Is(err, fs.ErrUnavailable) || missing(t, s, blobs) > 0 {
		t.Errorf("got %v, or the blob is missing", err)
	}
}

func TestMove_TakesOnlyItsOwnBlobAndTheListStillHasIt(t *testing.T) {
	m := newMachine(t, 2, 0)
	s, b := m.open(), blob.New(blobtest.ID(2, 0), []byte("data"))
	disks := orderOf(s, b.ID)
	mustList(t, s) // the Set remembers where each disk's list has ended
	must.Get(s.Stage(t.Context(), blobtest.Tx(2, 1), b))
	before := mustList(t, s)
	if len(before) != 1 {
		t.Fatalf("the list is %+v", before)
	}
	for moves, id := range []fs.BlobID{blobtest.ID(1, 1), b.ID} { // the first has been deleted
		must.Succeed(t, s.move(t.Context(), disks[0], id))
		if n := len(mustList(t, disks[1].store)); n != moves || !slices.Equal(mustList(t, s), before) {
			t.Errorf("after the move of %s, the other disk has %d blobs, and the node %+v", id, n, mustList(t, s))
		}
	}
}

// Until then, a disk may have the blobs of another cluster.
func TestDrain_WaitsUntilTheClusterIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 2, 0)
		drained := m.disk(m.paths[0])
		fill(t, drained, 1)
		s := must.Get(Open(t.Context(), Config{Paths: m.paths, Record: m.record,
			Open: func(_ context.Context, path string, _ bool) (Store, error) { return m.disk(path), nil }}))
		defer func() { must.Succeed(t, s.Close()) }()
		must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
		synctest.Wait()
		before := len(mustList(t, drained))
		must.Succeed(t, s.SetCluster("test"))
		synctest.Wait()
		if after := len(mustList(t, drained)); before != 1 || after != 0 {
			t.Errorf("the disk has %d blobs before the cluster is known, and %d after", before, after)
		}
	})
}

func TestBlobOnTwoDisks_IsListedInTheStateThatProtectsItMost(t *testing.T) {
	staged := func(session fs.SessionID, seq uint64) blob.Entry {
		return blob.Entry{Staged: true, Tx: blob.Tx{ID: fs.TxID{Session: session, Seq: seq}, Epoch: 1}}
	}
	ascending := []blob.Entry{staged(1, 1), staged(1, 2), staged(blob.HealSession, 1), {},
		staged(blob.RepairSession, 1), staged(blob.RepairSession, 2)}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := union(a, b); got != ascending[max(i, j)] {
				t.Errorf("%+v and %+v give %+v", a.Tx, b.Tx, got.Tx)
			}
		}
	}
}

func TestMove_ReportsEachErrorOfADiskAndKeepsTheBlob(t *testing.T) {
	for _, c := range []struct {
		disk int // 0 is the source
		step string
		live bool
	}{
		{0, "list.before", true}, {0, "drop.before", true},
		{1, "stage.before", false}, {1, "list.before", true}, {1, "commit.before", true},
	} {
		var broken atomic.Value // the path of the disk
		s := newFaultyMachine(t, func(path, step string) error {
			if broken.Load() == path && step == c.step {
				return fs.ErrUnavailable
			}
			return nil
		}).open()
		b := oneBlob()
		must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), b))
		if c.live {
			must.Succeed(t, s.Commit(t.Context(), []fs.BlobID{b.ID}))
		}
		disks := orderOf(s, b.ID)
		broken.Store(disks[c.disk].path)
		if err := s.move(t.Context(), disks[0], b.ID); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("%+v: %v", c, err)
		}
		if missing(t, disks[0].store, []*blob.Blob{b}) > 0 {
			t.Errorf("%+v: the old copy is gone", c)
		}
	}
}

func TestGet_LooksAgainWithoutFurtherMovesAlsoIfADiskHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s *Set
		b, gets := oneBlob(), 0
		m := newFaultyMachine(t, func(_, step string) error {
			if step == "drop.before" && s.moved.Load() == 0 {
				t.Error("the old copy is dropped before the move is counted")
			}
			if step == "get.before" {
				gets++
				if lock := &s.locks.use(b.ID).RWMutex; gets == 4 && lock.TryLock() { // after two misses and the move's read
					lock.Unlock()
					t.Error("the blob can move again during the second attempt")
				}
			}
			return nil
		})
		m.paths = append(m.paths, "/mnt/pulled")
		m.plug("/mnt/pulled", 0)
		s = m.open()
		m.pull("/mnt/pulled")
		synctest.Wait()
		disks := orderOf(s, b.ID)
		must.Get(disks[1].store.Stage(t.Context(), blobtest.Tx(1, 1), b))
		m.disk(disks[0].path).onMiss.Store(new(func() { must.Succeed(t, s.move(t.Context(), disks[1], b.ID)) }))
		if missing(t, s, []*blob.Blob{b}) > 0 || gets != 4 {
			t.Errorf("the blob is missing, or was read %d times", gets)
		}
	})
}

func TestDrain_SaysWhyBlobsAreLeftAndStillListsThem(t *testing.T) {
	for _, failing := range []string{"list.before", "get.before"} {
		synctest.Test(t, func(t *testing.T) {
			var broken atomic.Bool
			m := newFaultyMachine(t, func(_, step string) error {
				if step == failing && broken.CompareAndSwap(true, false) {
					return errors.New("bad cable")
				}
				return nil
			})
			fill(t, m.disk(m.paths[0]), movePage+1)
			s := m.open()
			synctest.Wait()
			broken.Store(true)
			must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
			synctest.Wait()
			if d := stateOf(t, s, m.paths[0]); !strings.Contains(d.Error, "bad cable") || len(mustList(t, s)) != movePage+1 {
				t.Errorf("after an error at %s, %d blobs are listed, and the disk is %+v", failing, len(mustList(t, s)), d)
			}
			time.Sleep(drainPause)
			synctest.Wait()
			if d := stateOf(t, s, m.paths[0]); d.Blobs > 0 || d.Error != "" {
				t.Errorf("after the next attempt the disk is %+v", d)
			}
		})
	}
}

func TestBlobOnTwoDisks_IsListedAsLiveIfEitherCopyIs(t *testing.T) {
	for live := range 2 {
		m, b := newMachine(t, 2, 0), oneBlob()
		for _, path := range m.paths {
			must.Get(m.disk(path).Stage(t.Context(), blobtest.Tx(1, 1), b))
		}
		must.Succeed(t, m.disk(m.paths[live]).Commit(t.Context(), []fs.BlobID{b.ID}))
		if list := mustList(t, m.open()); len(list) != 1 || list[0].Staged {
			t.Errorf("live on disk %d: %+v", live, list)
		}
	}
}

func TestList_FindsBlobsThatWereStagedInAnyOrderAfterAnEarlierList(t *testing.T) {
	m := newMachine(t, 1, 0)
	s := m.open()
	stage := func(counter uint64) {
		must.Get(s.Stage(t.Context(), blobtest.Tx(1, 1), blob.New(blobtest.ID(1, counter), []byte("data"))))
	}
	mustList(t, s)
	stage(3)
	stage(1)
	if list := must.Get(s.List(t.Context(), blobtest.ID(1, 2), 10)); len(list) != 1 {
		t.Errorf("got %+v", list)
	}
	// This Stage has raised the bound, and reaches the disk only after a List.
	orderOf(s, fs.BlobID{})[0].ids.stage(blobtest.ID(1, 5))
	mustList(t, s)
	must.Get(m.disk(m.paths[0]).Stage(t.Context(), blobtest.Tx(1, 1), blob.New(blobtest.ID(1, 5), []byte("data"))))
	if list := must.Get(s.List(t.Context(), blobtest.ID(1, 3), 10)); len(list) != 1 {
		t.Errorf("got %+v", list)
	}
}

func TestDrain_OfTheOnlyDiskIsRefused(t *testing.T) {
	m := newMachine(t, 1, 0)
	if err := m.open().Change(m.paths[0], fs.DiskDrain); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func TestList_ReadsSeveralPagesOfOneDisk(t *testing.T) {
	const n = 4 * listPageMin
	m := newMachine(t, 2, 0)
	fill(t, m.disk(m.paths[0]), n)
	if list := must.Get(m.open().List(t.Context(), fs.BlobID{}, n)); len(list) != n {
		t.Errorf("%d of %d blobs are listed", len(list), n)
	}
}

func TestBlobOnAllDisks_StaysOnOneThatIsNotDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, b := newMachine(t, 3, 0), oneBlob()
		s := m.open()
		disks := orderOf(s, b.ID)
		must.Succeed(t, s.Change(disks[0].path, fs.DiskDrain))
		synctest.Wait()
		for _, d := range disks {
			d.ids.stage(b.ID)
			must.Get(d.store.Stage(t.Context(), blobtest.Tx(1, 1), b))
		}
		want := mustList(t, disks[1].store)
		expect := func(when string, holder int) {
			t.Helper()
			for i, d := range disks {
				if got := mustList(t, d.store); slices.Equal(got, want) != (i == holder) {
					t.Errorf("%s, disk %d has %+v", when, i, got)
				}
			}
		}
		must.Succeed(t, s.unite(t.Context(), b.ID))
		expect("after the copies are united", 1)
		must.Succeed(t, s.move(t.Context(), disks[1], b.ID))
		expect("after a move", 2)
	})
}

func TestUndrain_EndsADrainThatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 2, 0)
		fill(t, m.disk(m.paths[0]), movePage+1)
		var s *Set
		m.faults = func(string) error { return s.Change(m.paths[0], fs.DiskUndrain) }
		s = m.open()
		must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
		synctest.Wait()
		if d := stateOf(t, s, m.paths[0]); d.Blobs != 1 {
			t.Errorf("the drain has not ended after its first page: %+v", d)
		}
	})
}
