package blobrpc_test

import (
	"context"
	"errors"
	"testing"

	"dfs/blob"
	"dfs/blob/blobrpc"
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
