package nodeset

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
)

// Over a slow link a Stage must neither time out nor send copies to further nodes, which would make
// the link even slower.
func TestStage_OverASlowLinkDoesNotTimeOut(t *testing.T) {
	simulate(t, 5, func(t *testing.T, c *cluster) {
		for _, d := range c.disks {
			d.delay, d.progressFor = time.Minute, time.Minute
		}
		voters, took, err := c.stage(1)
		c.expect(voters, "abc")
		if err != nil || took != time.Minute {
			t.Errorf("%v after %v", err, took)
		}
		if n := c.disks["d"].calls.Load() + c.disks["e"].calls.Load(); n > 0 {
			t.Errorf("%d requests went to further nodes", n)
		}
	})
}

func TestStage_EndsWhenNoNodeMakesProgress(t *testing.T) {
	simulate(t, 3, func(t *testing.T, c *cluster) {
		for _, d := range c.disks {
			d.delay, d.progressFor = hangs, 20*time.Second
		}
		_, took, err := c.stage(1)
		if want := 20*time.Second + c.set.pool.StageTimeout; !errors.Is(err, fs.ErrUnavailable) ||
			took < want-time.Second || took > want {
			t.Errorf("%v after %v, want about %v", err, took, want)
		}
	})
}

// A node that alone has a slow link must not delay the others, even if it makes progress.
func TestStage_ReplacesANodeThatIsSlowerThanTheOthers(t *testing.T) {
	simulate(t, 5, func(t *testing.T, c *cluster) {
		c.disks["b"].delay, c.disks["b"].progressFor = time.Minute, time.Minute
		voters, took, err := c.stage(1)
		c.expect(voters, "acd")
		if err != nil || took > stageHedgeDelayMax {
			t.Errorf("%v after %v", err, took)
		}
	})
}
