package blobrpc_test

import (
	"testing"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/memstore"
)

type droppingStore struct {
	blob.Store
	drops chan uint64
}

func (s droppingStore) Drops() uint64 { return <-s.drops }

func TestDrops_ChangeWithADropAndWithARestart(t *testing.T) {
	store := droppingStore{memstore.New(memstore.Config{Node: "a"}), make(chan uint64, 1)}
	ask := func(c *blobrpc.Client, drops uint64) uint64 {
		store.drops <- drops
		n, err := c.Drops(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	c := remote(t, store)
	first, again, dropped, restarted := ask(c, 0), ask(c, 0), ask(c, 1), ask(remote(t, store), 0)
	if again != first || dropped == first || restarted == first {
		t.Errorf("first %d, again %d, after a drop %d, after a restart %d", first, again, dropped, restarted)
	}
}
