package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func (w *world) restorePath(d *Repository, path, as string) error {
	_, err := d.Restore(w.t.Context(), RestoreConfig{Path: path, As: as, To: w.fs, Quotas: w, Temp: w.t.TempDir(),
		Logger: slog.New(slog.DiscardHandler),
		Report: func(err error) { w.t.Error(err) }, Progress: func(_, _ uint64) {}})
	must.Succeed(w.t, w.Check())
	return err
}

func (w *world) wantPaths(want ...string) {
	w.t.Helper()
	if got := slices.Sorted(maps.Keys(w.list()))[1:]; !slices.Equal(got, want) {
		w.t.Errorf("the files are %q, want %q", got, want)
	}
}

func (w *world) quotas() (text []string) {
	w.View(func(v state.View) {
		for _, q := range must.Get(v.Quotas(fs.QuotaID{}, fs.QuotasMax, false)) {
			text = append(text, fmt.Sprint(q.Path, " ", q.Limits.Bytes>>30, " ", q.Policy.Replicas))
		}
	})
	return text
}

func TestRestorePath_BringsBackAFileWithItsDirectories(t *testing.T) {
	old, d := newWorld(t), openDir(t)
	old.fill()
	create(t, d, old, 1)
	w := newWorld(t)
	w.write(w.fs.Root(), "other", 0o644, 0, []byte("in use"))
	must.Succeed(w.t, w.restorePath(d.Repository, "dir/small", ""))
	w.wantPaths("/dir", "/dir/small", "/other")
	got, want := w.list(), old.list()
	// The directory has its owner, mode, ACL and flags, but not its subdirectory.
	if got["/dir/small"] != want["/dir/small"] || got["/dir"] != strings.Replace(want["/dir"], "links 3", "links 2", 1) {
		t.Errorf("restored\n%s\n%s\nwant\n%s\n%s", got["/dir"], got["/dir/small"], want["/dir"], want["/dir/small"])
	}
	if got := w.quotas(); !slices.Equal(got, []string{"/dir 1 2"}) {
		t.Errorf("the quotas are %q", got)
	}
}

func TestRestorePath_CopiesATreeToANewPathAndInheritsNothing(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.fill()
	before := w.list()
	create(t, d, w, 1)
	dir := must.Get(w.fs.Lookup(t.Context(), w.fs.Root(), "dir")).Ino
	sub := must.Get(w.fs.Lookup(t.Context(), dir, "sub")).Ino // has a default ACL
	must.Get(w.fs.Setattr(t.Context(), sub, fs.Setattr{Set: fs.SetMode | fs.SetGID, Mode: 0o2777, GID: 99}))
	must.Succeed(w.t, w.restorePath(d.Repository, "/", "/dir/sub/all/"))
	got := map[string]string{}
	for path, text := range w.list() {
		if rest, ok := strings.CutPrefix(path, "/dir/sub/all"); ok {
			got[rest] = strings.ReplaceAll(text, "/dir/sub/all", "")
		}
	}
	requireEqual(t, got, before)
	if got := w.quotas(); !slices.Contains(got, "/dir/sub/all/dir 1 2") || !slices.Contains(got, "/dir/sub/all 1024 0") {
		t.Errorf("the quotas are %q", got)
	}
}

func TestRestorePath_ChangesNothingIfItFails(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	root := w.fs.Root()
	dir := must.Get(w.fs.Mkdir(t.Context(), vfs.Caller{}, root, "d", 0o755)).Ino
	w.write(dir, "f", 0o644, 0, make([]byte, 100_000))
	w.write(dir, "g", 0o644, 0, make([]byte, 100_001))
	must.Get(w.fs.Symlink(t.Context(), vfs.Caller{}, root, "link", "d"))
	create(t, d, w, 1)
	for _, c := range []struct {
		path, as string
		want     error
	}{
		{"/d/f", "", fs.ErrExist}, {"/d/f", "/d/g", fs.ErrExist}, {"/d", "/", fs.ErrExist}, {"/", "", fs.ErrNotEmpty},
		{"/d/h", "", fs.ErrNotExist}, {"/d/f/x", "/x", fs.ErrNotExist}, {"/d/f", "/no/f", fs.ErrNotExist},
		{"/d/f", "/link/h", fs.ErrNotDir},
	} {
		if err := w.restorePath(d.Repository, c.path, c.as); !errors.Is(err, c.want) {
			t.Errorf("%s as %q: %v, want %v", c.path, c.as, err, c.want)
		}
	}
	w.wantPaths("/d", "/d/f", "/d/g", "/link")
	for step := int32(1); ; step++ {
		if _, shown := w.list()["/e"]; shown {
			t.Fatalf("the path exists after %d failures", step-1)
		}
		f := &faulty{objects: d.objects, fail: step, dead: true}
		err := w.restorePath(&Repository{f, d.temp}, "/d", "/e")
		if f.calls.Load() < step {
			must.Succeed(w.t, err)
			break
		}
		if !errors.Is(err, errInjected) {
			t.Errorf("call %d fails: %v", step, err)
		}
	}
	w.wantPaths("/d", "/d/f", "/d/g", "/e", "/e/f", "/e/g", "/link")
}

func TestRestore_IntoASubtreeChangesNoDirectoryOutside(t *testing.T) {
	old, d := newWorld(t), openDir(t)
	old.fill()
	create(t, d, old, 1)
	w := newWorld(t)
	for _, name := range []string{"dir", "sub"} {
		must.Get(w.fs.Mkdir(t.Context(), vfs.Caller{}, w.fs.Root(), name, 0o755))
	}
	must.Succeed(w.t, w.fs.Sync(t.Context()))
	cfg := vfs.Config{OpTimeout: 10 * time.Second, FlushAge: time.Hour}
	cfg.Mount.Subtree = "/sub"
	inner := *w
	inner.fs = must.Get(vfs.New(t.Context(), cfg, w.Mount(nil), w.Store))
	t.Cleanup(func() { must.Succeed(w.t, inner.fs.Close(context.Background())) })
	for _, path := range []string{"", "/dir/small"} {
		if err := inner.restorePath(d.Repository, path, ""); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("restore %q: %v, want %v", path, err, fs.ErrAccess)
		}
	}
	if got := w.quotas(); len(got) > 0 {
		t.Errorf("the quotas are %q", got)
	}
	w.wantPaths("/dir", "/sub")
}

func TestRestore_RefusesACertificateThatWouldChangeTheOwners(t *testing.T) {
	old, d := newWorld(t), openDir(t)
	old.fill()
	create(t, d, old, 1)
	w := newWorld(t)
	must.Get(w.fs.Setattr(t.Context(), w.fs.Root(), fs.Setattr{Set: fs.SetMode, Mode: 0o777}))
	must.Succeed(w.t, w.fs.Sync(t.Context()))
	owner := fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Squash: fs.Squash{All: true, UID: 100, GID: 100}}}
	squashed := *w
	squashed.fs = must.Get(vfs.New(fs.WithCaller(t.Context(), fs.Caller{Owner: owner}), vfs.Config{}, w.Mount(nil), w.Store))
	t.Cleanup(func() { must.Succeed(w.t, squashed.fs.Close(context.Background())) })
	if err := squashed.restorePath(d.Repository, "/dir/small", "/small"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("%v, want %v", err, fs.ErrPermission)
	}
	w.wantPaths()
}

func TestRestore_ChecksThePlaceBeforeTheDestination(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.replaceFile()
	cfg := w.restoreConfig()
	_, err := d.Restore(t.Context(), cfg)
	requireMessage(t, err, "no finished backup")
	create(t, d, w, 1)
	cfg.Path, cfg.As = "/f", "/.dfs"
	_, err = d.Restore(t.Context(), cfg)
	requireMessage(t, err, "mounts show their status")
}
