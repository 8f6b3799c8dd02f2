package webdav

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// treeRefuser is a leader that removes no trees, as for a squashed certificate.
type treeRefuser struct{ fs.Meta }

func (l treeRefuser) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	if slices.ContainsFunc(tx.Ops, func(op fs.Op) bool { _, is := op.(*fs.RemoveTree); return is }) {
		return nil, fs.ErrNotSupported
	}
	return l.Meta.Commit(ctx, tx)
}

// deletedSize returns the size of a file below the trash of the root, or 0.
func (w *world) deletedSize(path string) uint64 {
	a := fs.Attr{Ino: fs.RootIno.In(fs.Trash)}
	w.meta.View(func(v state.View) {
		for name := range strings.SplitSeq(path[1:], "/") {
			a, _ = v.Whole().Lookup(a.Ino, name)
		}
	})
	return a.Size
}

func TestReplacedFileOrFolder_IsInTheTrashUnderItsName(t *testing.T) {
	t.Parallel()
	for _, wrap := range []func(fs.Meta) fs.Meta{
		func(line fs.Meta) fs.Meta { return line }, func(line fs.Meta) fs.Meta { return treeRefuser{line} },
	} {
		for _, request := range []string{"MOVE /dir", "MOVE /file", "COPY /dir", "COPY /file", "DELETE /old"} {
			for _, precious := range []string{"/old", "/old/thesis"} {
				w := newWorldWith(t, memleader.Config{Trash: true}, nil, wrap)
				if w.build("root", "/dir/", "/dir/f", "/file"); precious != "/old" {
					w.build("root", "/old/")
				}
				w.put(precious, "precious").is(t, 201)
				method, path, _ := strings.Cut(request, " ")
				w.ask("root", method, path, nil, "Destination: /old").is(t, 204)
				must.Happen(t, 20*time.Second, request+": the trash has "+precious, func() bool { return w.deletedSize(precious) == 8 })
				if a, _ := w.find("/old"); a.IsDir() != (path == "/dir") || (a.Ino == 0) != (method == "DELETE") {
					t.Errorf("%s leaves %+v", request, a)
				}
				must.Succeed(t, w.meta.Check())
			}
		}
	}
}

func TestReplacement_NeedsOnlyTheDifferenceInAQuota(t *testing.T) {
	t.Parallel()
	const limit = 600_000
	w := newWorldWith(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}}, nil, func(line fs.Meta) fs.Meta { return line })
	full := strings.Repeat("x", limit)
	w.build("root", "/team/")
	w.put("/team/f", full[limit/5:]).is(t, 201)
	w.put("/source", full).is(t, 201)
	must.Succeed(t, w.meta.SetQuota(fs.QuotaOf{Path: "/team"},
		&fs.LimitChange{SetBytes: true, SetInodes: true, Limits: fs.Limits{Bytes: limit, Inodes: 2}}))
	withoutLength := func(text string) io.Reader { return io.MultiReader(strings.NewReader(text)) }
	w.put("/team/f", full).is(t, 201)
	w.ask("root", "PUT", "/team/f", withoutLength(full)).is(t, 201)
	w.ask("root", "COPY", "/source", nil, "Destination: /team/f").is(t, 204)
	w.ask("root", "PUT", "/team/f", withoutLength(full+"x")).is(t, 507)
	if w.content("/team/f") != full {
		t.Error("a refused upload has changed the file")
	}
	must.Succeed(t, w.meta.Check())
}
