package protocol

import (
	"errors"
	"sync"
	"testing"
)

func TestHandles_AreNeverUsedTwice(t *testing.T) {
	var h Handles[int]
	first := h.Add(1)
	if v, err := h.Get(first); v != 1 || err != nil {
		t.Errorf("%d, %v", v, err)
	}
	if v, ok := h.Remove(first); v != 1 || !ok {
		t.Errorf("%d, %v", v, ok)
	}
	if second := h.Add(2); second == first || first == 0 {
		t.Errorf("handles %d and %d", first, second)
	}
	if _, err := h.Get(first); !errors.Is(err, ErrBadHandle) {
		t.Error(err)
	}
	if _, ok := h.Remove(first); ok {
		t.Error("removed twice")
	}
	if all := h.Drain(); len(all) != 1 || all[0] != 2 || h.Count() != 0 {
		t.Errorf("drained %v, %d left", all, h.Count())
	}
}

func TestHandles_AreSafeForConcurrentUse(t *testing.T) {
	var h Handles[int]
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() {
			for range 100 {
				fh := h.Add(i)
				if v, err := h.Get(fh); v != i || err != nil {
					t.Errorf("%d, %v", v, err)
				}
				h.Remove(fh)
			}
		})
	}
	all.Wait()
	if h.Count() != 0 {
		t.Errorf("%d left", h.Count())
	}
}
