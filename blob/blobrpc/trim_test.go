package blobrpc_test

import (
	"bytes"
	"testing"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/fs"
)

func TestGetWithTrim_MovesOnlyTheBytesAskedFor(t *testing.T) {
	for name, opts := range map[string][]grpc.ServerOption{"bulk codec": {bulk()}, "standard codec": nil} {
		c, b := remote(t, memstore.New(memstore.Config{Node: node}), opts...), sample(1, 400_000)
		if _, err := c.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1}, b); err != nil {
			t.Fatal(err)
		}
		const off, n = 100_000, 110_000
		info := b.Info(nil)
		r, err := c.Get(blob.WithTrim(t.Context()), &info, off, n)
		if err != nil {
			t.Fatal(err)
		}
		if data, err := r.Verify(&info, off, n); err != nil || len(r.Data) != n || !bytes.Equal(data, b.Data[off:off+n]) {
			t.Errorf("%s: %d bytes were moved, %v", name, len(r.Data), err)
		}
	}
}
