package vfs

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// asOneUser is the connection of a mount whose certificate has --user.
type asOneUser struct{ withCaller }

func (m asOneUser) OpenSession(ctx context.Context, mount fs.Mount) (fs.Session, error) {
	owner := fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Squash: fs.Squash{All: true, UID: 7, GID: 7}}}
	return m.Meta.OpenSession(fs.WithCaller(ctx, fs.Caller{Owner: owner}), mount)
}

func (m asOneUser) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return m.Meta.Lookup(ofSession(ctx), dir, name)
}

func (m asOneUser) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return m.Meta.Readdir(ofSession(ctx), dir, after, limit)
}

type squashedMount struct {
	*mount
	line fs.Meta
}

// A program with an open file or a working directory uses its number without a look at the directories above.
func TestSquashedMount_SeesAtOnceThatDirectoriesAboveWereOpened(t *testing.T) {
	for name, call := range map[string]func(ctx context.Context, m squashedMount, dir fs.Ino) error{
		"getattr": func(ctx context.Context, m squashedMount, dir fs.Ino) error { return errOf(m.Getattr(ctx, dir)) },
		"lookup": func(ctx context.Context, m squashedMount, dir fs.Ino) error {
			_, _, err := m.client.Lookup(ctx, dir, "child")
			return err
		},
		"readdir": func(ctx context.Context, m squashedMount, dir fs.Ino) error {
			return errOf(m.client.Readdir(ctx, dir, 0, listMin))
		},
		"pin": func(ctx context.Context, m squashedMount, dir fs.Ino) error {
			return errOf(m.line.Pin(ctx, m.client.Session().Session, dir))
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			owner, ctx := w.leased(t, Config{}), ctxT(t)
			outer := owner.mkdir(fs.RootIno, "outer")
			inner := owner.mkdir(outer, "inner")
			dir := owner.mkdir(inner, "dir")
			owner.mkdir(dir, "child")
			chmodBoth := func(mode uint32) {
				for _, ino := range []fs.Ino{outer, inner} {
					must.Succeed(t, errOf(owner.Setattr(ctx, ino, fs.Setattr{Set: fs.SetMode, Mode: mode})))
				}
			}
			chmodBoth(0o700)
			var m squashedMount
			w.wrap = func(line fs.Meta) fs.Meta { m.line = asOneUser{withCaller{line}}; return m.line }
			m.mount = w.leased(t, Config{})
			mustBeErr(t, call(ctx, m, dir), fs.ErrAccess)
			chmodBoth(0o755)
			must.Succeed(t, call(ctx, m, dir))
		})
	}
}

// squashedTo is the connection of a mount whose certificate has any Squash.
type squashedTo struct {
	asOneUser
	squash fs.Squash
}

func (m squashedTo) OpenSession(ctx context.Context, mount fs.Mount) (fs.Session, error) {
	owner := fs.Owner{Name: "m", Role: "mount", Scope: fs.Scope{Squash: m.squash}}
	return m.Meta.OpenSession(fs.WithCaller(ctx, fs.Caller{Owner: owner}), mount)
}

var squashedUser = Caller{UID: 9, GID: 9}

// withRootSquash runs a test with a mount on which root becomes nobody, and one without a Squash.
func withRootSquash(t *testing.T, test func(t *testing.T, m, trusted *mount)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		trusted := w.leased(t, Config{})
		setattr(t, trusted, fs.RootIno, fs.Setattr{Set: fs.SetMode, Mode: 0o777})
		w.wrap = func(line fs.Meta) fs.Meta {
			return squashedTo{asOneUser{withCaller{line}}, fs.Squash{UID: fs.Nobody, GID: fs.Nobody}}
		}
		test(t, w.leased(t, Config{}), trusted)
	})
}

// createAsUser returns a file of squashedUser that has unflushed data.
func (m *mount) createAsUser(dir fs.Ino, name string, mode uint32) *Handle {
	_, h, err := m.Create(ctxT(m.t), squashedUser, dir, name, mode, rw)
	must.Succeed(m.t, err)
	m.t.Cleanup(h.Release)
	h.mustWrite(m.t, []byte("data"), 0)
	return h
}

// The cluster cannot tell these requests from those of the owner.
func TestSquashedRoot_HasNoRightsToTheFilesOfAUser(t *testing.T) {
	withRootSquash(t, func(t *testing.T, m, _ *mount) {
		dir := must.Get(m.Mkdir(ctxT(t), squashedUser, fs.RootIno, "d", 0o700)).Ino
		ino, ctx := m.createAsUser(dir, "f", 0o600).Ino(), FromRoot(ctxT(t))
		_, _, _, err := m.Open(ctx, ino, 0)
		mustBeErr(t, err, fs.ErrAccess)
		mustBeErr(t, m.Access(ctx, ino, state.PermWrite), fs.ErrAccess)
		mustBeErr(t, errOf(m.OpenDir(ctx, dir)), fs.ErrAccess)
		mustBeErr(t, errOf(m.Lookup(ctx, dir, "f")), fs.ErrAccess)
		mustBeErr(t, errOf(m.Setattr(ctx, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o666})), fs.ErrPermission)
		mustBeErr(t, m.Setxattr(ctx, ino, fs.XattrACLAccess, []byte(groupACL), 0), fs.ErrPermission)
	})
}

func TestSquashedMount_RefusesAWriteAtOnceWhenTheRightIsGone(t *testing.T) {
	withRootSquash(t, func(t *testing.T, m, trusted *mount) {
		ino := trusted.stored("f", nil).Ino()
		setattr(t, trusted, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o666})
		h := m.open("f", rw)
		h.mustWrite(t, []byte("a"), 0)
		setattr(t, trusted, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o644})
		mustBeErr(t, errOf(h.Write(ctxT(t), []byte("b"), 0)), fs.ErrAccess)
	})
}

func TestSquashedMount_KeepsNoSetIDBitsOfAFileThatItChanges(t *testing.T) {
	withRootSquash(t, func(t *testing.T, m, trusted *mount) {
		for name, change := range map[string]func(*Handle){
			"write":    func(h *Handle) { h.mustWrite(t, []byte("x"), 0) },
			"truncate": func(h *Handle) { truncate(t, m, h, 1) },
		} {
			ino := trusted.stored(name, []byte("program")).Ino()
			setattr(t, trusted, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o4777})
			if change(m.open(name, rw)); m.attr(ino).Mode != 0o777 || trusted.attr(ino).Mode != 0o777 {
				t.Errorf("%s: the mode is %o", name, m.attr(ino).Mode)
			}
		}
	})
}

func TestSquashedMount_KeepsSetIDBitsWhenOnlyTheTimesChange(t *testing.T) {
	withRootSquash(t, func(t *testing.T, m, trusted *mount) {
		ino := trusted.stored("f", nil).Ino()
		setattr(t, trusted, ino, fs.Setattr{Set: fs.SetUID | fs.SetMode, UID: squashedUser.UID, Mode: 0o4755})
		if a := setattr(t, m, ino, mtime(5)); a.Mode != 0o4755 {
			t.Errorf("the mode is %o", a.Mode)
		}
	})
}

// The kernel lets root follow every name that it has cached.
func TestNames_ThatASquashedRootMayNotSeeAreNotCached(t *testing.T) {
	withRootSquash(t, func(t *testing.T, m, _ *mount) {
		for _, c := range []struct {
			name        string
			mode        uint32
			acl, cached bool
		}{{"open", 0o755, false, true}, {"closed", 0o750, false, false}, {"with an ACL", 0o755, true, false}} {
			ctx := ctxT(t)
			dir := must.Get(m.Mkdir(ctx, squashedUser, fs.RootIno, c.name, c.mode)).Ino
			if c.acl {
				must.Succeed(t, m.Setxattr(ctx, dir, fs.XattrACLAccess, []byte(groupACL), 0))
				setattr(t, m, dir, fs.Setattr{Set: fs.SetMode, Mode: c.mode})
			}
			ino := m.createAsUser(dir, "f", 0o644).Ino()
			m.acl(t, dir)
			_, valid, err := m.LookupFor(ctx, dir, "f")
			if later := m.NameValid(dir, "f", ino); err != nil || valid.Entry > 0 != c.cached || later > 0 != c.cached {
				t.Errorf("%s: valid for %v and %v: %v", c.name, valid.Entry, later, err)
			}
			if m.NameValid(dir, "f", ino+1) > 0 {
				t.Errorf("%s: the name is valid for another file", c.name)
			}
		}
	})
}

// nameDropCounter is a kernel that counts how often it drops its names.
type nameDropCounter struct{ drops atomic.Int32 }

func (k *nameDropCounter) DropNames()          { k.drops.Add(1) }
func (*nameDropCounter) DropAttr(fs.Ino)       {}
func (*nameDropCounter) DropPages(fs.Ino) bool { return true }

func TestNames_ThatASquashedRootMayNoLongerSeeAreDropped(t *testing.T) {
	for name, hide := range map[string]func(ctx context.Context, m *mount, open, closed fs.Ino) error{
		"chmod": func(ctx context.Context, m *mount, open, _ fs.Ino) error {
			return errOf(m.Setattr(ctx, open, fs.Setattr{Set: fs.SetMode, Mode: 0o700}))
		},
		"rename": func(ctx context.Context, m *mount, open, closed fs.Ino) error {
			return m.Rename(ctx, open, "f", closed, "g", 0)
		},
		"exchange": func(ctx context.Context, m *mount, open, closed fs.Ino) error {
			return m.Rename(ctx, closed, "f", open, "f", fs.RenameExchange)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRootSquash(t, func(t *testing.T, m, _ *mount) {
				ctx, k := ctxT(t), new(nameDropCounter)
				open := must.Get(m.Mkdir(ctx, squashedUser, fs.RootIno, "open", 0o755)).Ino
				closed := must.Get(m.Mkdir(ctx, squashedUser, fs.RootIno, "closed", 0o700)).Ino
				m.createAsUser(open, "f", 0o644)
				m.createAsUser(closed, "f", 0o644)
				m.SetKernel(k)
				if must.Succeed(t, hide(ctx, m, open, closed)); k.drops.Load() == 0 {
					t.Error("the kernel keeps its names")
				}
			})
		})
	}
}
