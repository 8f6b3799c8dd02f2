package freeing

import (
	"testing"
	"time"
)

func TestPending_IsWhatWasDeletedAndIsNotFreeYet(t *testing.T) {
	const lag = 30 * time.Second
	var h History
	var at time.Time
	for _, step := range []struct {
		what        string
		after       time.Duration
		blobs, free int64
		want        uint64
	}{
		{"at first", 0, 500, 500, 0},
		{"another program uses the disk", time.Second, 500, 400, 0},
		{"nothing happens", 2 * lag, 500, 400, 0},
		{"blobs are deleted", time.Second, 200, 400, 300},
		{"new blobs are stored", time.Second, 250, 350, 300},
		{"a part is freed", time.Second, 250, 550, 100},
		{"the rest is never freed", lag, 250, 550, 0},
	} {
		at = at.Add(step.after)
		s := Sample{At: at, Blobs: step.blobs, Free: step.free}
		if h.Add(s, lag); h.Pending(s) != step.want {
			t.Errorf("%s: %d bytes are pending, want %d", step.what, h.Pending(s), step.want)
		}
	}
}

func TestPending_CountsABlobOfAStripeAsOneCopy(t *testing.T) {
	var h History
	h.Add(Sample{Blobs: 500, Free: 100, Overcount: 0.75}, time.Minute)
	for free, want := range map[int64]uint64{100: 100, 160: 40, 200: 0} {
		if got := h.Pending(Sample{Blobs: 100, Free: free}); got != want {
			t.Errorf("with %d bytes free, %d are pending, want %d", free, got, want)
		}
	}
}
