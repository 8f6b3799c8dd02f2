package client

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/tasks"
)

// A call that waits for another mount's slow flush may take longer than OpTimeout, but not for
// ever.
func TestCallThatWaitsForAMountThatFlushes_IsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Second
		c := &Client{cfg: Config{OpTimeout: limit, Tasks: tasks.New(t.Context())}}
		for _, flushes := range []time.Duration{5 * limit, time.Hour} {
			began := time.Now()
			_, err := Bounded(t.Context(), c, func(ctx context.Context) (int, error) {
				select {
				case <-time.After(flushes - time.Since(began)):
					return 0, nil
				case <-ctx.Done():
					return 0, fmt.Errorf("%w: %w", fs.ErrStillFlushing, ctx.Err())
				}
			})
			if took := time.Since(began); (err == nil) != (flushes < WaitsMax*limit) || took != min(flushes, WaitsMax*limit) {
				t.Errorf("the other mount flushes for %v: %v after %v", flushes, err, took)
			}
		}
	})
}
