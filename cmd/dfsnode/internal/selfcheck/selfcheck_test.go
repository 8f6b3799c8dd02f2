package selfcheck

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// resultAfter runs a check whose tries follow a script, and then repeat its last line.
func resultAfter(t *testing.T, wait time.Duration, script ...result) (p fs.Probe) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		c := &Check{Try: Timed(func(ctx context.Context) error {
			r := script[min(tries, len(script)-1)]
			tries++
			return errors.Join(retry.Sleep(ctx, r.took), r.err)
		})}
		go c.Run(t.Context())
		time.Sleep(wait + time.Millisecond)
		p = c.Result()
	})
	return p
}

func TestCheck_ReportsLastingFaultsWithin30Seconds(t *testing.T) {
	good, slow, failed := result{}, result{took: 5 * time.Second}, result{err: errors.New("gone")}
	for name, c := range map[string]struct{ got, want fs.Probe }{
		"slow":       {resultAfter(t, 28*time.Second, good, slow), fs.Probe{Took: slow.took}},
		"failed":     {resultAfter(t, 12*time.Second, good, failed), fs.Probe{Error: "gone"}},
		"hanging":    {resultAfter(t, 20*time.Second, good, result{took: time.Hour}), fs.Probe{Waiting: 10001 * time.Millisecond}},
		"only twice": {resultAfter(t, time.Second, failed), fs.Probe{}},
		"once slow":  {resultAfter(t, 5*time.Second, slow, good), fs.Probe{}},
		"over":       {resultAfter(t, 12*time.Second, failed, failed, failed, good), fs.Probe{}},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, c.got, c.want)
		}
	}
}
