package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// Replicas says which nodes store the content of a file. It is the reply to ?replicas.
type Replicas struct {
	Nodes []NodeBytes `json:"nodes"` // those with most bytes first
	// Inline is how many bytes the metadata contains, which is on all nodes.
	Inline uint64 `json:"inline"`
	// More is 0, or the offset in the file up to which the reply goes: the file has very many parts.
	More uint64 `json:"more,omitempty"`
}

// NodeBytes is how much of a file a node stores.
type NodeBytes struct {
	ID    fs.NodeID `json:"id"`
	Bytes uint64    `json:"bytes"`
}

func (c *call) replicas() error {
	t, err := c.file()
	if err == nil {
		err = cmp.Or(c.tree.May(c.ctx, &t.Attr, state.PermRead), c.checkRead(&t.Attr, access.ETag(&t.Attr)))
	}
	if err != nil {
		return err
	}
	l, err := vfs.ReadPast(c.ctx, c.fs.FS, t.Attr.Ino, func(ctx context.Context, m fs.Reader) (*fs.Layout, error) {
		return m.Layout(ctx, t.Attr.Ino, 0, t.Attr.Size)
	})
	if err != nil {
		return err
	}
	body, err := json.Marshal(replicasIn(l))
	if err != nil {
		return fmt.Errorf("encode the replicas of a file: %w", err)
	}
	h := c.w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", cacheControl)
	c.w.WriteHeader(http.StatusOK)
	_, _ = c.w.Write(append(body, '\n')) // the client may have disconnected
	return nil
}

func replicasIn(l *fs.Layout) *Replicas {
	stored := map[fs.BlobID][]fs.NodeID{}
	for i := range l.Blobs {
		stored[l.Blobs[i].ID] = l.Blobs[i].Replicas
	}
	r, bytes := &Replicas{Nodes: []NodeBytes{}, More: l.More}, map[fs.NodeID]uint64{}
	for i := range l.Extents {
		e := &l.Extents[i]
		if e.Inline() {
			r.Inline += e.Len
		}
		for _, node := range stored[e.Blob] {
			bytes[node] += e.Len
		}
	}
	for node, n := range bytes {
		r.Nodes = append(r.Nodes, NodeBytes{node, n})
	}
	slices.SortFunc(r.Nodes, func(a, b NodeBytes) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.ID, b.ID)) })
	return r
}
