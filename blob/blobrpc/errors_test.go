package blobrpc_test

import (
	"context"
	"errors"
	"testing"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/fs"
)

type withFailedDisk struct{ blob.Store }

func (withFailedDisk) Get(context.Context, *fs.BlobInfo, uint32, uint32) (*blob.Range, error) {
	return nil, &blob.DiskFailedError{}
}

func TestGet_TellsThatTheBlobMayBeOnAFailedDisk(t *testing.T) {
	info := sample(1, 1000).Info(nil)
	for caller, recorded := range map[string]*fs.BlobInfo{"unrestricted": nil, "restricted": &info} {
		c := blobrpc.NewClient(serve(t, blobrpc.NewServer(withFailedDisk{}, blobrpc.ServerConfig{Node: node,
			MayGet: func(context.Context, *blob.FileRef, fs.BlobID, uint32, uint32) (*fs.BlobInfo, error) {
				return recorded, nil
			}})), node)
		if _, err := c.Get(t.Context(), &info, 0, 1); !errors.As(err, new(*blob.DiskFailedError)) || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s caller: %v", caller, err)
		}
	}
}

func TestErrorOfTheStore_ReachesTheCaller(t *testing.T) {
	c := remote(t, memstore.New(memstore.Config{Node: node, Faults: func(string) error { return fs.ErrCorrupt }}))
	ctx, ids := t.Context(), []fs.BlobID{blobtest.ID(1, 1)}
	_, staged := c.Staged(ctx)
	_, drops := c.Drops(ctx)
	for name, err := range map[string]error{"staged": staged, "drops": drops,
		"commit": c.Commit(ctx, ids), "delete": c.Delete(ctx, ids),
		"drop": c.Drop(ctx, []blob.Staged{{ID: ids[0]}}), "compress": c.Compress(ctx, ids, true)} {
		if !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
