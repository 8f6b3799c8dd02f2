package rest

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// counter counts in the state of a world, as a node does.
type counter struct{ *world }

func (c *counter) DiskUsage(_ context.Context, r fs.DiskUsageRequest) (u *fs.DiskUsage, err error) {
	c.meta.View(func(v state.View) { u, err = v.DiskUsage(&r, fs.Scope{}, func(int) error { return nil }) })
	return u, err
}

func TestUsage_CountsWhatTheUserMayRead(t *testing.T) {
	t.Parallel()
	user, count := User{Root: true}, &counter{}
	cfg := Config{Usage: count, Login: access.Login{Local: func(*http.Request) (User, error) { return user, nil }}}
	w := newWorldWith(t, memleader.Config{}, cfg, memstore.Config{Node: "n1"}, nil)
	count.world = w
	if _, err := w.front.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "private", 0o700); err != nil {
		t.Fatal(err)
	}
	w.put("/private/big", noise(8192)).is(t, 201, "")
	w.put("/small", noise(4096)).is(t, 201, "")
	must.Get(w.front.Setattr(t.Context(), fs.RootIno, fs.Setattr{Set: fs.SetMode, Mode: 0o777})) // for its past
	w.snapshot("s")
	usage := func(address string) (u fs.DiskUsage) {
		t.Helper()
		if err := json.Unmarshal(w.get(address).is(t, 200, "").body, &u); err != nil {
			t.Fatal(err)
		}
		return u
	}
	if u := usage("/?usage&depth=2&limit=1&by_user"); u.Top.Files != 2 || u.Top.More != 1 || len(u.Users) != 1 ||
		u.Top.Entries[0].Entries[0].Name != "big" {
		t.Errorf("root sees %+v", u)
	}
	user = User{UID: alice, GID: staff, Groups: []uint32{staff}}
	for _, dir := range []string{"", "/.snapshots/s"} {
		if u := usage(dir + "/?usage&by_user=false"); u.Top.Files != 1 || u.Top.Unreadable != 1 || u.Users != nil {
			t.Errorf("%s: a user sees %+v", dir, u)
		}
		w.get(dir+"/private?usage").is(t, 403, "forbidden")
	}
	w.get("/missing?usage").is(t, 404, "not_found")
	for _, query := range []string{"depth=x", "depth=65", "limit=-1", "order=name", "retained=perhaps"} {
		w.get("/?usage&"+query).is(t, 400, "invalid")
	}
	newWorld(t, Config{}).get("/?usage").is(t, 501, "not_supported")
}

func TestUsage_OfASnapshotFollowsThePathAsOtherRequestsDo(t *testing.T) {
	t.Parallel()
	count := &counter{}
	w := newWorld(t, Config{Usage: count})
	count.world = w
	w.ask("POST", Prefix+"/in?mkdir", nil).is(t, 201, "")
	w.ask("POST", Prefix+"/in/d?mkdir", nil).is(t, 201, "")
	w.put("/in/d/f", noise(4096)).is(t, 201, "")
	w.put("/outside", noise(8192)).is(t, 201, "")
	w.snapshot("s")
	inside, err := vfs.New(t.Context(), vfs.Config{Mount: fs.Mount{Subtree: "/in"}, WriteThrough: true}, w.meta.Mount(nil), w.store)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = inside.Close(context.Background()) })
	for name, target := range map[string]string{"link": "d", "last": "d/../.snapshots/s"} {
		if _, err := inside.Symlink(t.Context(), vfs.Caller{}, inside.Root(), name, target); err != nil {
			t.Fatal(err)
		}
	}
	w.front = inside
	for _, path := range []string{"/.snapshots/s", "/link/.snapshots/s", "/last", "/last/d/f"} {
		var u fs.DiskUsage
		if err := json.Unmarshal(w.ask("GET", PastPrefix+path+"?usage", nil).is(t, 200, "").body, &u); err != nil || u.Top.Bytes != 4096 {
			t.Errorf("%s: %+v, %v", path, u.Top, err)
		}
	}
}

func TestUsage_HasTheExactBytesOfNames(t *testing.T) {
	t.Parallel()
	count := &counter{}
	w := newWorld(t, Config{Usage: count})
	count.world = w
	w.ask("POST", Prefix+"/d?mkdir", nil).is(t, 201, "")
	w.put("/d/caf%E9", noise(4096)).is(t, 201, "")
	var u fs.DiskUsage
	must.Succeed(t, json.Unmarshal(w.get("/?usage&depth=2").is(t, 200, "").body, &u))
	u.Top.UseNameBytes()
	if name := u.Top.Entries[0].Entries[0].Name; name != "caf\xe9" {
		t.Errorf("the name is %q", name)
	}
}
