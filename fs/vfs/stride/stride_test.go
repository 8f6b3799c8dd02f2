package stride

import (
	"testing"

	"dfs/fs"
	"dfs/test/size"
)

// The file has n extents of one byte, and then the largest possible hole.
func TestSize_FewStepsAreRefused(t *testing.T) {
	size.Flat(t, 10_000_000, "extents", func(n int) size.Costs {
		steps, refused, dense := 0, 0, uint64(n)
		done, err := Through(fs.SizeMax, func(done, step uint64) (uint64, error) {
			if steps++; steps > n {
				t.Fatal("the steps do not grow in the hole")
			}
			if min(done+step, dense)-min(done, dense) > fs.ExtentsMax {
				refused++
				return 0, fs.ErrTooManyExtents
			}
			return step, nil
		})
		if done != fs.SizeMax || err != nil || refused > steps/5 {
			t.Errorf("%d bytes in %d steps, %d refused: %v", done, steps, refused, err)
		}
		return size.Costs{"transactions to punch or clone a million extents": float64(steps) * 1e6 / float64(n)}
	})
}
