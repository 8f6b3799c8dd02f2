package statedb

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/raftmeta/state"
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

func numberedKey(n int) string { return fmt.Sprintf("k%04d", n) }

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
