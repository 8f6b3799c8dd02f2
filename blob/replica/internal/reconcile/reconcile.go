// Package reconcile has the tasks that every storage node runs to make its store match the metadata.
// [Settler] commits or drops copies. [Inspector] finds missing and damaged copies and heals them.
// [Scrubber] verifies all bytes. [Compressor] applies compression policies.
//
// Each task has a Run loop, and exports its single steps so that a simulation can schedule them.
package reconcile

import (
	"context"
	"fmt"

	"dfs/blob"
	"dfs/fs"
)

const listPage = 1024 // entries of one List

// eachPage calls fn for each page of the store's blobs. It stops at the first error.
func eachPage(ctx context.Context, store blob.Store, fn func([]blob.Entry) error) error {
	for after := (fs.BlobID{}); ; {
		page, err := store.List(ctx, after, listPage)
		if err != nil {
			return fmt.Errorf("list: %w", err)
		}
		if err := fn(page); err != nil || len(page) < listPage {
			return err
		}
		after = page[len(page)-1].ID
	}
}
