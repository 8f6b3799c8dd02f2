package writeback

import (
	"context"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestRead_IsRepeatedIfAChangeInStepsHasRunMeanwhile(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, reads := r.createSynced("f"), 0
		must.Get(n.OutsideSteps(t.Context(), func() error {
			if reads++; reads == 1 {
				s := n.Steps()
				defer s.End()
				for _, err := range []error{fs.ErrTooManyExtents, nil} {
					r.wantErr(s.Do(t.Context(), func(context.Context) error { return err }), err)
				}
			}
			return nil
		}))
		if reads != 2 {
			t.Errorf("%d reads", reads)
		}
	})
}
