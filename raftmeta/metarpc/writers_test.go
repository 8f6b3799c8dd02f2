package metarpc

import (
	"context"
	"errors"
	"testing"

	"dfs/fs"
)

func TestCheckWriter_IsNotRepeatedAtAnOlderLeader(t *testing.T) {
	n := newNetwork(t)
	n.serve("a", leader(func(context.Context, string, ...any) (any, error) { return fs.Attr{}, nil }))
	_, err := n.client("a").CheckWriter(t.Context(), fs.Session{ID: 1, Epoch: 1}, 2, []fs.Ino{3})
	if !errors.Is(err, fs.ErrNotSupported) {
		t.Error(err)
	}
}
