package backup

import (
	"bytes"
	"log/slog"
	"maps"
	"path"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

var classPolicies = map[string]fs.Policy{
	"/":      {Class: "ssd"},
	"/p":     {OldAfter: time.Hour, OldClass: "hdd", Code: "4+2"},
	"/p/hot": {OldClass: "ssd"},
	"/x":     {Class: fs.PolicyAny},
	"/y":     {Class: fs.PolicyAny, Replicas: 2},
}

// backUpClasses makes a backup with classPolicies, in which /x and /y share a blob.
func backUpClasses(t *testing.T) (*world, *Repository) {
	w, d := newWorld(t), openDir(t)
	ctx, dirs := t.Context(), map[string]fs.Ino{"/": fs.RootIno}
	must.Succeed(t, w.SetPolicy(ctx, "/", classPolicies["/"]))
	for i, name := range []string{"/p", "/p/hot", "/x", "/y"} {
		dirs[name] = must.Get(w.fs.Mkdir(ctx, vfs.Caller{}, dirs[path.Dir(name)], path.Base(name), 0o755)).Ino
		must.Succeed(t, w.fs.Sync(ctx))
		must.Succeed(t, w.SetPolicy(ctx, name, classPolicies[name]))
		w.write(dirs[name], "f", 0o644, 0, bytes.Repeat([]byte{byte(i + 1)}, 100_000+i))
	}
	must.Get(w.fs.Transact(ctx, nil, &fs.Clone{Src: w.write(dirs["/x"], "shared", 0o644, 0, bytes.Repeat([]byte("s"), 90_000)),
		Dst: w.write(dirs["/y"], "shared", 0o644, 0, nil), Len: 90_000, Time: 1}))
	must.Succeed(t, w.fs.Sync(ctx))
	create(t, d, w, 1)
	return w, d.Repository
}

func (w *world) wantPolicies(want map[string]fs.Policy) {
	w.t.Helper()
	got := map[string]fs.Policy{}
	for _, q := range must.Get(w.Quotas(w.t.Context(), fs.QuotaID{}, fs.QuotasMax, true)) {
		if q.ID.IsTree() && q.Path != "" {
			got[q.Path] = q.Policy
		}
	}
	if !maps.Equal(got, want) {
		w.t.Errorf("the policies are %+v, want %+v", got, want)
	}
}

func TestRestore_KeepsClassesAndAges(t *testing.T) {
	old, backups := backUpClasses(t)
	w := newWorld(t)
	w.restore(backups, "")
	if got, want := w.bytesByPolicy(), old.bytesByPolicy(); !maps.Equal(got, want) {
		t.Errorf("the data has the policies %v, want %v", got, want)
	}
	w.wantPolicies(classPolicies)
	requireEqual(t, w.list(), old.list())
}

func TestRestorePath_KeepsClassesAndAges(t *testing.T) {
	_, backups := backUpClasses(t)
	w := newWorld(t)
	must.Succeed(t, w.restorePath(backups, "/p", "/q"))
	outer, inner := classPolicies["/p"], classPolicies["/p/hot"]
	w.wantPolicies(map[string]fs.Policy{"/q": outer, "/q/hot": inner})
	if got, want := w.bytesByPolicy(), (map[fs.Policy]uint32{outer: 100_000, inner.Over(outer): 100_001}); !maps.Equal(got, want) {
		t.Errorf("the data has the policies %v, want %v", got, want)
	}
}

func TestRestoreToAnOlderLevel_LeavesOutOnlyClassesAndAges(t *testing.T) {
	_, backups := backUpClasses(t)
	w := newWorldAt(t, state.LevelClasses-1)
	var log strings.Builder
	cfg := w.restoreConfig()
	cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	_, err := backups.Restore(t.Context(), cfg)
	must.Succeed(t, err)
	w.wantPaths("/p", "/p/f", "/p/hot", "/p/hot/f", "/x", "/x/f", "/x/shared", "/y", "/y/f", "/y/shared")
	w.wantPolicies(map[string]fs.Policy{"/p": {Code: "4+2"}, "/y": {Replicas: 2}})
	for dir := range classPolicies {
		if strings.Count(log.String(), "directory="+dir+" ") != 1 {
			t.Errorf("the log does not name %s once:\n%s", dir, &log)
		}
	}
}
