package vfs

import (
	"context"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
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
