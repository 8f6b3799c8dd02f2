package protect

import (
	"context"

	"dfs/blob"
	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
)

const rateHelp = "copy at most so much file data in a second, such as 20MiB; 0: no limit"

// countedClient reads blobs within a rate and the limits of "dfs limit", and shows them in "dfs top".
type countedClient struct {
	*mount.Client
	rate *bulk.Rate
}

func (c countedClient) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	gate := c.FS.Gate()
	if err := gate.PassOwn(ctx, 1, 0, 0); err != nil {
		return nil, err
	}
	if err := c.rate.Wait(ctx, n, func(bytes uint64) error { return gate.PassOwn(ctx, 0, bytes, 0) }); err != nil {
		return nil, err
	}
	return c.Client.Get(ctx, info, off, n)
}
