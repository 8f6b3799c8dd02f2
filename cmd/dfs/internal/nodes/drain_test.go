package nodes

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

func TestDrain_SaysWhyOnlyWhenItMakesNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stall
		var out strings.Builder
		for _, step := range []struct {
			left   uint64
			reason string
		}{{3, "moving"}, {2, "moving"}, {2, "one\ntwo\n"}, {2, "too soon"}} {
			must.Succeed(t, s.explain(&out, step.left, step.reason))
			time.Sleep(time.Minute)
		}
		if got := out.String(); got != "\nthe drain waits: one; two\n" {
			t.Errorf("printed %q", got)
		}
	})
}
