package compact

import (
	"context"
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestBacklog_KeepsWhatItHasNotMoved(t *testing.T) {
	c, b := newCluster(t, state.NewestLevel), NewBacklog()
	cfg := Config{Meta: c, Files: func(context.Context) (Files, error) { return c, nil }}
	write := func(ino fs.Ino, name string) {
		w := &fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 1, Data: []byte{1}}}}
		c.tx(nil, &fs.Create{Parent: fs.RootIno, Name: name, Ino: ino, Type: fs.TypeRegular}, w)
		b.Add(w)
	}
	write(2, "first")
	c.fail = func() error { return fs.ErrUnavailable }
	if err := b.moveAll(t.Context(), cfg); !errors.Is(err, fs.ErrUnavailable) {
		t.Fatalf("the first move: %v", err)
	}
	c.moved, c.fail = nil, func() error { write(3, "during the move"); return nil }
	must.Succeed(t, b.moveAll(t.Context(), cfg))
	c.fail = func() error { return nil }
	must.Succeed(t, b.moveAll(t.Context(), cfg))
	if len(c.moved) != 2 || c.moved[0][0].Ino != 2 || c.moved[1][0].Ino != 3 {
		t.Errorf("it has moved %+v", c.moved)
	}
}
