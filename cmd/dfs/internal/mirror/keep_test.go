package mirror

import (
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestRunWithoutKeep_DoesNotShrinkALongerHistory(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		for i, step := range []struct {
			keep, rounds, want int
			idle               bool
		}{{0, 6, 4, false}, {7, 4, 7, false}, {0, 2, 7, false}, {0, 2, 7, true}, {4, 1, 4, false}, {0, 1, 1, true}} {
			for n := range step.rounds {
				if step.idle {
					time.Sleep(time.Minute)
				} else {
					a.mkdir(fs.RootIno, fmt.Sprint(i, n))
				}
				p := b.process("/")
				p.Keep, p.Every = step.keep, 5*time.Second
				must.Get(p.Round(t.Context(), b.link, a.sourceFor(b)))
			}
			for _, s := range []Source{a.sourceFor(b), b.sourceFor(a)} {
				if all := must.Get(s.moments(t.Context())); len(all) != step.want {
					t.Errorf("after %+v, %s has %d moments", step, s.cluster(), len(all))
				}
			}
		}
	})
}
