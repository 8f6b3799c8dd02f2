package statedb

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

// numberedState is a state whose keys are numbers, and a simple model of it.
type numberedState struct {
	*testing.T
	db     *StateDB
	values []string // by key; "": the key does not exist
}

func newNumberedState(t *testing.T, keys int) *numberedState {
	db, _ := openTestDB(t, t.TempDir())
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return &numberedState{t, db, make([]string, keys)}
}

func numberedKey(n int) string { return fmt.Sprintf("k%06d", n) }

// write gives a value to the keys in [from, to), with one log entry. "" deletes them.
func (s *numberedState) write(from, to int, value string) {
	o := state.NewOverlay(state.NewMemory())
	for n := from; n < to; n++ {
		if s.values[n] = value; value == "" {
			_ = o.Delete([]byte(numberedKey(n))) // an Overlay does not fail
		} else {
			_ = o.Set([]byte(numberedKey(n)), []byte(value))
		}
	}
	if err := s.db.Write(o, Position{Index: s.db.Applied() + 1, Term: 1}, nil); err != nil {
		s.Fatal(err)
	}
}

// readView returns a function that scans the state as it is now, and compares it with the model. The
// function returns how many entries of Badger its cursor has read.
func (s *numberedState) readView() func(from, to int) (steps int) {
	view, err := s.db.Read()
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(view.Close)
	values := slices.Clone(s.values)
	return func(from, to int) int {
		var want []string
		for n := from; n < to; n++ {
			if values[n] != "" {
				want = append(want, numberedKey(n)+"="+values[n])
			}
		}
		if got := scanned(s.T, view.reader, numberedKey(from), numberedKey(to)); !slices.Equal(got, want) {
			s.Fatalf("keys %d to %d after entry %d:\n got %v\nwant %v", from, to, view.Index, got, want)
		}
		return view.reader.spare.steps
	}
}

func TestScan_OldAndNewReadViewsAgreeWithAModel(t *testing.T) {
	tier.Slow.Test(t)
	const keys = 300
	s, r := newNumberedState(t, keys), rand.New(rand.NewPCG(1, 2))
	span := func(most int) (from, to int) {
		from = r.IntN(keys)
		return from, min(keys, from+1+r.IntN(most))
	}
	var scans []func(from, to int) int
	for step := range 2000 {
		if from, to := span(80); r.IntN(2) == 0 {
			s.write(from, to, "")
		} else {
			s.write(from, min(to, from+3), fmt.Sprint(step))
		}
		scans = append(scans, s.readView())
		for range 4 {
			scans[max(0, step-r.IntN(4))](span(keys))
		}
	}
}

func TestScan_DoesNotReadAllOldVersions(t *testing.T) {
	s := newNumberedState(t, 2)
	for n := range 500 {
		s.write(0, 2, fmt.Sprint(n))
	}
	if steps := s.readView()(0, 2); steps > 2*stepsPerSeek {
		t.Errorf("%d steps for two keys", steps)
	}
}

func TestScan_ReadsManyDeletedKeysOnlyOnce(t *testing.T) {
	const keys = 500
	s := newNumberedState(t, keys)
	s.write(0, keys, "old")
	s.write(0, keys-1, "")
	s.readView()(0, keys)
	for n := range 20 {
		s.write(n, n+1, "new")
		if steps := s.readView()(n, keys); steps > 2*stepsPerSeek {
			t.Fatalf("%d steps for two keys", steps)
		}
	}
}

func TestScan_ReadsDeletedKeysOnlyOnceWhileOthersWrite(t *testing.T) {
	const keys = 3 * deletedRunStep
	s := newNumberedState(t, keys)
	s.write(0, keys, "old")
	s.write(0, keys, "")
	first := s.readView()
	s.write(keys/3, keys/3+1, "written during the scan")
	first(0, keys)
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		slow, n := s.readView(), r.IntN(keys)
		s.write(n, n+1, "comes")
		s.write(n, n+1, "")
		if steps, slowSteps := s.readView()(0, keys), slow(0, keys); max(steps, slowSteps) > 100 {
			t.Fatalf("%d steps for one key, and %d in the state before", steps, slowSteps)
		}
	}
}

func TestScan_OfAnEarlierStateStillJumpsAfterARangeHasGrown(t *testing.T) {
	const keys = 2000
	s := newNumberedState(t, keys)
	s.write(0, keys, "job")
	s.write(0, keys/2, "")
	s.readView()(0, keys/2+1)
	earlier := s.readView()
	s.write(keys/2, keys/2+2*deletedRunMin, "")
	s.readView()(0, keys)
	if steps := earlier(0, keys/2+1); steps > 2*stepsPerSeek {
		t.Errorf("%d steps for one key", steps)
	}
}

func TestScan_ForgetsALongRunOnlyAfterManyShortOnes(t *testing.T) {
	var d deletedRanges
	key := func(n int) []byte { return []byte(numberedKey(n)) }
	const long = 3 * deletedRangesMax * deletedRunMin
	d.add(deletedRange{from: key(0), to: key(1), steps: long})
	n := 2
	addShort := func(count int) {
		for range count {
			d.add(deletedRange{from: key(n), to: key(n + 1), steps: deletedRunMin})
			n += 2
		}
	}
	addShort(2 * deletedRangesMax)
	if d.end(key(0), 0) == nil {
		t.Error("short runs have displaced the long one")
	}
	addShort(5 * deletedRangesMax)
	if d.end(key(0), 0) != nil || len(d.newest) > deletedRangesMax {
		t.Errorf("an unused run stays for ever, or %d ranges are too many", len(d.newest))
	}
}

func TestScan_IsNotRememberedIfTheWritesSinceAreUnknown(t *testing.T) {
	const keys = 100 + 2*storedKeysMin
	s := newNumberedState(t, keys)
	s.write(0, 100, "old")
	s.write(0, 100, "")
	slow := s.readView()
	s.write(50, 51, "new")
	s.write(100, keys, "elsewhere")
	slow(0, 100)
	s.readView()(0, 100)
}

func TestScanWrittenAfter_FindsOnlyLaterKeysThatStillExist(t *testing.T) {
	s := newNumberedState(t, 100)
	s.write(0, 100, "old")
	must.Succeed(t, s.db.Compact(t.Context()))
	since := s.db.Applied()
	s.write(10, 50, "new")
	s.write(11, 49, "")
	s.write(49, 50, "newer")
	view := must.Get(s.db.Read())
	defer view.Close()
	s.write(60, 61, "after the read view")
	var got []string
	must.Succeed(t, view.reader.ScanWrittenAfter(since, []byte("k"), []byte("l"), func(key, value []byte) bool {
		got = append(got, fmt.Sprintf("%s=%s", key, value))
		return true
	}))
	if want := []string{"k000010=new", "k000049=newer"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.readView()(0, 100) // the keys that it has not seen do not count as deleted
}
