package statedb

import (
	"fmt"
	"io"
	"sync"
	"testing"

	"dfs/raftmeta/state"
	"dfs/test/dice"
)

// Read views are read while later entries are written, so what is kept for one of them must not be
// used for another.
func TestRecentValues_EachReadViewHasTheValuesOfItsIndex(t *testing.T) {
	s, _ := openTestDB(t, t.TempDir())
	defer s.Close()
	const keys, writes = 3000, 600 // more than are kept
	name := func(k int) []byte { return fmt.Appendf(nil, "k%d", k) }
	var mu sync.Mutex
	model := map[uint64][keys]uint64{0: {}} // for each index: what each key has; 0: it does not exist
	read := func(times int) {
		view, err := s.Read()
		if err != nil {
			t.Error(err)
			return
		}
		defer view.Close()
		mu.Lock()
		want := model[view.Index]
		mu.Unlock()
		for range times {
			k := dice.N(keys)
			got, err := view.Reader().Get(name(k))
			if err != nil || got == nil != (want[k] == 0) || got != nil && string(got) != fmt.Sprint(want[k]) {
				t.Errorf("key %d at index %d: %q, %v; want %d", k, view.Index, got, err, want[k])
				return
			}
		}
	}
	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for !t.Failed() {
				select {
				case <-done:
					return
				default:
					read(200)
				}
			}
		})
	}
	now := model[0]
	for index := uint64(1); index <= writes && !t.Failed(); index++ {
		o := state.NewOverlay(state.NewMemory())
		for range 20 {
			k := dice.N(keys)
			if now[k] = index; dice.N(3) == 0 {
				now[k] = 0
				_ = o.Delete(name(k))
				continue
			}
			_ = o.Set(name(k), fmt.Append(nil, index))
		}
		mu.Lock()
		model[index] = now
		mu.Unlock()
		if err := s.Write(o, Position{Index: index, Term: 1}, nil); err != nil {
			t.Fatal(err)
		}
		read(20)
	}
	close(done)
	readers.Wait()
	view, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if err := view.Dump(io.Discard); err != nil { // compares the state checksum, too
		t.Error(err)
	}
}

func TestRecentValues_AreBounded(t *testing.T) {
	r := newRecentValues(10_000)
	r.begin(1)
	r.replace([]byte("large"), []byte("old"), 1)
	r.replace([]byte("large"), make([]byte, recentValueMax+1), 1)
	if got, ok := r.get([]byte("large"), 1); ok {
		t.Errorf("a value is kept that was replaced by a large one: %q", got)
	}
	for n := range 1000 {
		r.replace(fmt.Append(nil, n), []byte("x"), 1)
	}
	if n := len(r.young) + len(r.old); n < 50 || n > 200 {
		t.Errorf("%d values are kept", n)
	}
	if _, ok := r.get([]byte("999"), 1); !ok {
		t.Error("the last value is not kept")
	}
}
