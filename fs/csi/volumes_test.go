package csi

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/fs"
	"dfs/test/must"
)

// pauseAt starts a controller that stops at its n-th change of quotas and snapshots, before or
// after it. paused is closed then, and the controller goes on when resume is called.
func (w *world) pauseAt(n int) (c *controller, paused <-chan struct{}, resume func()) {
	w.t.Helper()
	reached, goOn := make(chan struct{}), make(chan struct{})
	k := 0 // the driver makes these changes one after the other
	c = w.start(func(step string) error {
		if strings.HasPrefix(step, "admin") {
			if k++; k == n {
				close(reached)
				<-goOn
			}
		}
		return nil
	})
	resume = sync.OnceFunc(func() { close(goOn) })
	w.t.Cleanup(resume)
	return c, reached, resume
}

// Two processes create the same volume: one was cut off and comes back, after another one has taken
// over.
func TestTwoProcessesThatCloneTheSameVolume_MakeOneCompleteVolume(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	want := w.describe(w.origin(w.start(nil)))
	request := creation("v", 1<<30, volumeSource("origin"))
	for n := 1; ; n++ {
		slow, paused, resume := w.pauseAt(n)
		ended := make(chan error, 1)
		go func() {
			_, err := slow.CreateVolume(context.Background(), request)
			ended <- err
		}()
		select {
		case <-paused:
		case err := <-ended:
			if err != nil || n < 6 {
				t.Errorf("a clone without a pause made only %d changes: %v", n-1, err)
			}
			return
		}
		fast := w.start(nil)
		if err := patiently(fast, func() error { _, err := fast.CreateVolume(t.Context(), request); return err }); err != nil {
			t.Fatal(err)
		}
		resume()
		<-ended // it may fail, or find the other volume
		slow.close()
		if got := w.volume(fast, "v"); got != want {
			t.Fatalf("after a pause at step %d, the volume is\n%s\nnot\n%s", n, got, want)
		}
		must.Get(fast.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "v"}))
		w.checkNothingLeft(fast)
	}
}

// Kubernetes gives up after some seconds and calls again. Large volumes would never be finished if
// each call began anew.
func TestCloneThatTakesLongerThanItsCaller_IsFinished(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	want := w.describe(w.origin(w.start(nil)))
	c, paused, resume := w.pauseAt(3)
	request := creation("v", 1<<30, volumeSource("origin"))
	ctx, giveUp := context.WithCancel(t.Context())
	go func() { <-paused; giveUp() }()
	if _, err := c.CreateVolume(ctx, request); !errors.Is(err, context.Canceled) {
		t.Fatalf("the caller has given up, and gets %v", err)
	}
	if _, err := c.CreateVolume(t.Context(), request); !errors.Is(err, fs.ErrBusy) {
		t.Errorf("while the first call is still running, the second one returns %v", err)
	}
	resume()
	c.done.Wait()
	if got := w.volume(c, "v"); got != want {
		t.Errorf("the volume is\n%s\nnot\n%s", got, want)
	}
	must.Get(c.CreateVolume(t.Context(), request))
}

func TestCloneThatExceedsItsQuota_FailsAndLeavesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.start(nil)
	w.origin(c)
	_, err := c.CreateVolume(t.Context(), creation("v", 100_000, volumeSource("origin")))
	if !errors.Is(err, fs.ErrQuota) {
		t.Errorf("300 kB fit into a volume of 100 kB: %v", err)
	}
	if got := w.volume(c, "v"); got != "" {
		t.Errorf("there is a volume: %s", got)
	}
	w.checkNothingLeft(c)
}

func TestVolume_WithoutASizeGetsThatOfItsOrigin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.start(nil)
	w.origin(c)
	for _, r := range []struct {
		required, limit, want int64
		from                  *csi.VolumeContentSource
	}{{0, 0, 0, nil}, {0, 5 << 20, 5 << 20, nil}, {3 << 20, 5 << 20, 3 << 20, nil}, {0, 0, 1 << 30, volumeSource("origin")},
		{0, 5 << 20, 5 << 20, volumeSource("origin")}, {2 << 30, 0, 2 << 30, volumeSource("origin")}} {
		request := creation("v", r.required, r.from)
		request.CapacityRange.LimitBytes = r.limit
		for range 2 { // the second call finds the volume
			if got := must.Get(c.CreateVolume(t.Context(),
				request)); got.Volume.CapacityBytes != r.want {
				t.Errorf("%+v: the volume has %d bytes", r, got.Volume.CapacityBytes)
			}
		}
		must.Get(c.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "v"}))
	}
}

func TestIDs_AreShortAndUniqueForAllNames(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 127)
	seen := map[string]string{}
	for _, name := range []string{"pvc-4f1c0d52-8a3b-4c5e-9f0a-1b2c3d4e5f60", long + "1", long + "2", "a/b", "a@b",
		"../a", ".", ".hidden", "ü", idOf("ü"), "A", "a"} {
		id := idOf(name)
		if other, ok := seen[id]; ok || !plainID.MatchString(id) {
			t.Errorf("%q and %q have the ID %q", name, other, id)
		}
		seen[id] = name
		s := snapshotID{id, idOf(long), 1<<63 - 1}
		if parsed, ok := parseSnapshotID(s.String()); !ok || parsed != s || len(s.String()) > 128 {
			t.Errorf("the snapshot ID %q becomes %+v", s, parsed)
		}
	}
	for _, other := range []string{"hourly-1", "csi-clone.v@x", "csi-a@b", "csi-a@b@c", "csi-a@b@1@2", "a@b@1"} {
		if _, ok := parseSnapshotID(other); ok {
			t.Errorf("%q is taken for a snapshot of this driver", other)
		}
	}
}

func TestVolumeWithImmutableFiles_CanBeDeleted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.start(nil)
	dir := w.origin(c)
	for name, flags := range map[string]fs.InodeFlags{dir + "/d/large": fs.Immutable, dir + "/d": fs.AppendOnly,
		dir: fs.Immutable} {
		if err := w.user.FS.SetFlags(t.Context(), w.ino(name), flags); err != nil {
			t.Fatal(err)
		}
	}
	must.Get(c.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: "origin"}))
	w.checkNothingLeft(c)
}
