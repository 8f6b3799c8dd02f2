package csi

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

var anyUse = []*csi.VolumeCapability{{AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
	AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}}

func creation(name string, bytes int64, from *csi.VolumeContentSource) *csi.CreateVolumeRequest {
	return &csi.CreateVolumeRequest{Name: name, VolumeCapabilities: anyUse,
		CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}, VolumeContentSource: from}
}

func volumeSource(id string) *csi.VolumeContentSource {
	return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: id}}}
}

func snapshotSource(id string) *csi.VolumeContentSource {
	return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: id}}}
}

// origin makes a volume with files of all kinds.
func (w *world) origin(c *controller) string {
	w.t.Helper()
	ctx := w.t.Context()
	must.Get(c.CreateVolume(ctx, creation("origin", 1<<30, nil)))
	const dir = "/k8s/volumes/origin"
	must.Get(w.user.Mkdir(ctx, pathOf(dir+"/d"), nil))
	w.write(dir+"/small", "small")
	w.write(dir+"/d/large", strings.Repeat("large ", 50_000))
	small, d := w.ino(dir+"/small"), w.ino(dir+"/d")
	must.Get(w.user.FS.Link(ctx, small, d, "link"))
	must.Get(w.user.FS.Symlink(ctx, vfs.Caller{UID: 7}, d, "symlink", "../small"))
	must.Get(w.user.FS.Mkdir(ctx, vfs.Caller{UID: 7, GID: 8}, d, "empty", 0o2750))
	if err := w.user.FS.Setxattr(ctx, small, "user.colour", []byte("green"), 0); err != nil {
		w.t.Fatal(err)
	}
	must.Get(w.user.FS.Setattr(ctx, w.ino(dir), fs.Setattr{Set: fs.SetMode | fs.SetUID, Mode: 0o2770, UID: 1000}))
	return dir
}

func (w *world) ino(name string) fs.Ino {
	w.t.Helper()
	x, err := w.user.Resolve(w.t.Context(), pathOf(name), false)
	if err != nil || !x.Exists() {
		w.t.Fatalf("%s: %v", name, err)
	}
	return x.Attr.Ino
}

var errDead = errors.New("the process is dead")

// dieAt starts a controller, calls prepare, and lets the controller die at the n-th change after
// that: from then on it cannot reach the cluster. died reports whether that has happened.
func (w *world) dieAt(n int, prepare func(context.Context, *controller) error) (c *controller, died func() bool) {
	w.t.Helper()
	alive, dead := make(chan struct{}), make(chan struct{})
	steps := make(chan int, 1)
	steps <- 0
	faults := func(step string) error {
		select {
		case <-alive: // it has prepared everything
		default:
			return nil
		}
		k := <-steps
		defer func() { steps <- k }()
		if strings.HasPrefix(step, "commit") || strings.HasPrefix(step, "admin") {
			if k++; k == n {
				close(dead)
				c.stop()
			}
		}
		if k >= n {
			return errDead
		}
		return nil
	}
	c = w.start(faults)
	if err := prepare(w.t.Context(), c); err != nil {
		w.t.Fatal(err)
	}
	close(alive)
	return c, func() bool {
		select {
		case <-dead:
			return true
		default:
			return false
		}
	}
}

// restart ends the sessions of dead processes, and starts a new controller.
func (w *world) restart(dead *controller) *controller {
	w.t.Helper()
	dead.close()
	id := dead.Files.Session()
	ctx, cancel := context.WithCancel(w.t.Context())
	cancel()
	_ = dead.Files.Close(ctx) // it cannot reach the cluster
	var all []state.SessionRecord
	w.meta.View(func(v state.View) { all = must.Get(v.Sessions()) })
	for _, s := range all {
		if s.ID == id {
			if err := w.meta.Expire(s.Session); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	return w.start(nil)
}

// checkNothingLeft fails the test if there are unfinished volumes, or snapshots for clones.
func (w *world) checkNothingLeft(c *controller) {
	w.t.Helper()
	if left := must.Get(c.hidden(w.t.Context(), "")); len(left) > 0 {
		w.t.Errorf("unfinished volumes are left: %q", left)
	}
	list, _, err := c.Snapshots.Snapshots(w.t.Context())
	for _, s := range list {
		if _, ours := parseSnapshotID(s.Name); !ours {
			w.t.Errorf("the snapshot %s is left", s.Name)
		}
	}
	if err != nil {
		w.t.Error(err)
	}
}

// The process dies before or after each change that it makes, and a new one takes over. A volume is
// then either missing or complete, and the repeated call completes what was begun.
func TestCrashAtAnyStep_NeverShowsAnIncompleteVolume(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	w := newWorld(t)
	first := w.start(nil)
	dir := w.origin(first)
	whole := w.describe(dir)
	must.Get(first.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "s",
		SourceVolumeId: "origin"}))
	first.close()
	created := func(from *csi.VolumeContentSource) func(context.Context, *controller) error {
		return func(ctx context.Context, c *controller) error {
			_, err := c.CreateVolume(ctx, creation("v", 1<<30, from))
			return err
		}
	}
	deleted := func(ctx context.Context, c *controller) error {
		_, err := c.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: "v"})
		return err
	}
	for name, op := range map[string]struct {
		prepare, call func(context.Context, *controller) error
		before, after string // the volume
		steps         int    // at least
	}{
		"create":           {deleted, created(nil), "", ". type 4 mode 755 owner 0:0", 6},
		"clone a volume":   {deleted, created(volumeSource("origin")), "", whole, 10},
		"clone a snapshot": {deleted, created(snapshotSource("csi-s@origin@1073741824")), "", whole, 10},
		"delete":           {created(volumeSource("origin")), deleted, whole, "", 6},
	} {
		t.Run(name, func(t *testing.T) {
			w.t = t
			for n := 1; ; n++ {
				c, died := w.dieAt(n, op.prepare)
				err := op.call(t.Context(), c)
				if !died() {
					if err != nil || n <= op.steps {
						t.Errorf("a call without a crash took %d steps: %v", n-1, err)
					}
					c = w.restart(c)
					if err := deleted(t.Context(), c); err != nil {
						t.Error(err)
					}
					c.close()
					return
				}
				c = w.restart(c)
				if got := w.volume(c, "v"); !is(got, op.before) && !is(got, op.after) {
					t.Fatalf("after a crash at step %d, the volume is\n%s", n, got)
				}
				if err := patiently(c, func() error { return op.call(t.Context(), c) }); err != nil {
					t.Fatalf("after a crash at step %d, another call fails: %v", n, err)
				}
				if got := w.volume(c, "v"); !is(got, op.after) {
					t.Fatalf("after a crash at step %d and another call, the volume is\n%s\nnot\n%s", n, got, op.after)
				}
				w.checkNothingLeft(c)
				c.close()
			}
		})
	}
}

// patiently calls fn again if the controller is still removing what an earlier process has left.
func patiently(c *controller, fn func() error) error {
	err := fn()
	if errors.Is(err, fs.ErrBusy) {
		c.done.Wait()
		err = fn()
	}
	return err
}

// is reports whether a volume has this description, or begins with it. "": there is no volume.
func is(got, want string) bool { return got == want || want != "" && strings.HasPrefix(got, want) }

// volume describes the content of a volume; "": it does not exist.
func (w *world) volume(c *controller, id string) string {
	w.t.Helper()
	if _, err := c.find(w.t.Context(), id); errors.Is(err, fs.ErrNotExist) {
		return ""
	} else if err != nil {
		w.t.Fatal(err)
	}
	return w.describe("/k8s/volumes/" + id)
}
