package access

import (
	"context"
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

func TestSymlink_OfAnAccountLeadsOnlyDownward(t *testing.T) {
	withWorldOf(t, memleader.Config{}, func(w *cloneWorld) {
		w.dir("own", 0o700, 5, 5)
		ctx, user := w.Context(), User{UID: 5, GID: 5}
		account := &Tree{FS: w.writer, User: user, valid: func(context.Context) error { return nil }}
		for target, want := range map[string]error{"/etc": fs.ErrPermission, "..": fs.ErrPermission,
			"a/../../b": fs.ErrPermission, "": fs.ErrInvalid} {
			if err := account.Symlink(ctx, pathOf("own/link"), nil, target); !errors.Is(err, want) {
				w.Errorf("%q: %v, want %v", target, err, want)
			}
		}
		w.ok(account.Symlink(ctx, pathOf("own/down"), nil, "v2/..data"))
		w.ok((&Tree{FS: w.writer, User: user}).Symlink(ctx, pathOf("own/up"), nil, "/etc"))
		if target, err := account.Readlink(ctx, pathOf("own/up")); target != "/etc" {
			w.Errorf("the target is %q: %v", target, err)
		}
		other := &Tree{FS: w.writer, User: User{UID: 6}}
		if _, err := other.Readlink(ctx, pathOf("own/up")); !errors.Is(err, fs.ErrAccess) {
			w.Errorf("another user reads the symlink: %v", err)
		}
		if err := other.Symlink(ctx, pathOf("link"), nil, "x"); !errors.Is(err, fs.ErrAccess) {
			w.Errorf("another user writes to the root: %v", err)
		}
	})
}
