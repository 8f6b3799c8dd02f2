package inprocess

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// A program overwrites and punches a file all the time, while the leader compacts its data and the
// nodes crash one after the other.
func TestNodesCrashingInTurn_CompactionLosesNothing(t *testing.T) {
	t.Parallel()
	l := harness.StartLocal(t, 3)
	c := l.Client("client")
	want := content(1, 8<<20)
	mustPut(t, c, "f", want)
	over, done := make(chan struct{}), make(chan error)
	go func() { done <- scribble(t.Context(), c, "f", want, over) }()
	for _, x := range l.Nodes {
		x.Crash()
		l.Leader(x)
		x.Restart()
		l.WaitFormed()
	}
	close(over)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	mustHold(t, l.Client("another"), "f", want)
	must.Eventually(t, time.Minute, func() error {
		s, err := l.Nodes[0].Status()
		if err != nil {
			return err
		}
		if b := s.Blobs; b.Bytes > 2*b.LiveBytes {
			return fmt.Errorf("the blobs have %d bytes, and files use %d of them", b.Bytes, b.LiveBytes)
		}
		return nil
	})
	l.WaitSettled(time.Minute)
	mustHold(t, c, "f", want) // this client knows where the bytes were
	mustHold(t, l.Client("last"), "f", want)
}

// scribble changes a file, and want with it, until over is closed. Most of the file ends as holes.
func scribble(ctx context.Context, c *harness.LocalClient, name string, want []byte, over chan struct{}) error {
	h, err := open(ctx, c.FS, name)
	if err != nil {
		return err
	}
	defer h.Release()
	r := rand.New(rand.NewPCG(1, 1))
	for n := uint64(0); ; n++ {
		select {
		case <-over:
			return h.Fsync(ctx, false)
		default:
		}
		off, p := r.IntN(len(want)-200_000), content(n, 1+r.IntN(20_000))
		if _, err := h.Write(ctx, p, uint64(off)); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		copy(want[off:], p)
		off = r.IntN(len(want) - 200_000)
		if err := h.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, Off: uint64(off), Len: 200_000,
			KeepSize: true}); err != nil {
			return fmt.Errorf("punch: %w", err)
		}
		clear(want[off : off+200_000])
	}
}
