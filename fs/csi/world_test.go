package csi

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// world is a cluster of one node in memory. user is a mount on which the tests look at the volumes.
type world struct {
	t     *testing.T
	meta  *memleader.Cluster
	store *memstore.Store
	user  access.Tree
}

func newWorld(t *testing.T) *world {
	t.Helper()
	meta, err := memleader.New(memleader.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(meta.Close)
	w := &world{t: t, meta: meta, store: memstore.New(memstore.Config{Node: "n1"})}
	w.user = access.Tree{FS: w.mount(nil), User: access.User{Root: true}}
	return w
}

func (w *world) mount(faults fs.Faults) *vfs.FS {
	w.t.Helper()
	f, err := vfs.New(w.t.Context(), vfs.Config{FlushAge: time.Hour, OpTimeout: 10 * time.Second}, w.meta.Mount(faults), w.store)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = f.Close(ctx) // fails if the process has "died"
	})
	return f
}

// start starts the controller service.
func (w *world) start(faults fs.Faults) *controller {
	w.t.Helper()
	c, err := newController(w.t.Context(), ControllerConfig{Files: w.mount(faults), Quotas: admin{w.meta, faults},
		Snapshots: admin{w.meta, faults}, Directory: "/k8s/volumes"}, slog.New(slog.DiscardHandler))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(c.close)
	return c
}

// admin is the connection for quotas and snapshots. Its faults are asked at "admin" before each
// change, and at "admin.reply" after it.
type admin struct {
	meta   *memleader.Cluster
	faults fs.Faults
}

func (a admin) change(fn func() error) error {
	if err := a.faults.At("admin"); err != nil {
		return err
	}
	if err := fn(); err != nil {
		return err
	}
	return a.faults.At("admin.answer")
}

func (a admin) SetQuota(_ context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	return a.change(func() error { return a.meta.SetQuota(of, &change) })
}

func (a admin) RemoveQuota(_ context.Context, of fs.QuotaOf) error {
	return a.change(func() error { return a.meta.SetQuota(of, nil) })
}

func (admin) SetPolicy(context.Context, string, fs.Policy) error { return fs.ErrNotSupported }
func (admin) RemovePolicy(context.Context, string) error         { return fs.ErrNotSupported }

func (a admin) Quotas(_ context.Context, after fs.QuotaID, limit int, all bool) (list []fs.Quota, err error) {
	a.meta.View(func(v state.View) { list, err = v.Quotas(after, limit, all) })
	return list, err
}

func (a admin) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	return a.change(func() error { return a.meta.CreateSnapshot(ctx, name, now) })
}

func (a admin) RemoveSnapshot(ctx context.Context, name string) error {
	return a.change(func() error { return a.meta.RemoveSnapshot(ctx, name) })
}

func (a admin) Snapshots(context.Context) (list []fs.Snapshot, _ fs.SnapshotSchedule, err error) {
	a.meta.View(func(v state.View) { list, err = v.Snapshots(false) })
	return list, fs.SnapshotSchedule{}, err
}

// SnapshotDiff and ScheduleSnapshots are not used by the driver.
func (a admin) SnapshotDiff(context.Context, string, string, fs.DiffPosition) ([]fs.SnapshotChange, fs.DiffPosition, error) {
	return nil, fs.DiffPosition{}, fs.ErrNotSupported
}

func (a admin) ScheduleSnapshots(context.Context, fs.SnapshotSchedule) error {
	return fs.ErrNotSupported
}

func pathOf(name string) access.Path {
	return access.Path{Names: strings.Split(strings.Trim(name, "/"), "/")}
}

func (w *world) write(name, text string) {
	w.t.Helper()
	ctx, p := w.t.Context(), pathOf(name)
	dir := must.Get(w.user.CheckPut(ctx, p, nil))
	h := must.Get(w.user.NewFile(ctx, dir))
	defer h.Release()
	must.Get(access.Receive(ctx, h, strings.NewReader(text)))
	if _, _, err := w.user.Publish(ctx, h, p, nil); err != nil {
		w.t.Fatal(err)
	}
}

// describe returns a line for each file in a directory: with its attributes and content, but
// without numbers that are different in a copy.
func (w *world) describe(name string) string {
	w.t.Helper()
	dir := must.Get(w.user.Resolve(w.t.Context(), pathOf(name), false))
	if !dir.Exists() {
		w.t.Fatalf("%s does not exist", name)
	}
	out := &strings.Builder{}
	w.describeEntry(out, ".", &dir.Attr)
	return out.String()
}

func (w *world) describeEntry(out *strings.Builder, name string, a *fs.Attr) {
	w.t.Helper()
	ctx, f := w.t.Context(), w.user.FS
	fmt.Fprintf(out, "%s type %d mode %o owner %d:%d mtime %d", name, a.Type, a.Mode, a.UID, a.GID, a.Mtime)
	for _, x := range must.Get(f.Listxattr(ctx, a.Ino)) {
		if x != originXattr {
			fmt.Fprintf(out, " %s=%q", x, must.Get(f.Getxattr(ctx, a.Ino, x)))
		}
	}
	switch a.Type {
	case fs.TypeDir:
		fmt.Fprintln(out)
		list := must.Get(w.user.List(ctx, a))
		slices.SortFunc(list, func(a, b fs.Dirent) int { return strings.Compare(a.Name, b.Name) })
		for _, e := range list {
			w.describeEntry(out, path.Join(name, e.Name), &e.Attr)
		}
		return
	case fs.TypeSymlink:
		fmt.Fprintf(out, " to %s", must.Get(f.Readlink(ctx, a.Ino)))
	case fs.TypeRegular:
		_, h, _, err := f.Open(ctx, a.Ino, syscall.O_RDONLY)
		if err != nil {
			w.t.Fatal(err)
		}
		defer h.Release()
		p := make([]byte, a.Size)
		if n := must.Get(h.Read(ctx, p, 0)); n != len(p) {
			w.t.Fatalf("%s: read %d of %d bytes", name, n, len(p))
		}
		fmt.Fprintf(out, " links %d content %d %.40q", a.Nlink, a.Size, p)
	}
	fmt.Fprintln(out)
}
