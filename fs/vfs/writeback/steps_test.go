package writeback

import (
	"context"
	"reflect"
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

func TestFileDuringAChangeInSteps_ShowsItsOldAttributes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, before := r.Use(7), fs.Attr{Ino: 7, Size: 1, Used: 2, Mtime: 3, Version: 4}
		n.partial.Store(&partialChange{before, make(chan struct{})})
		if got := n.Show(fs.Attr{Ino: 7, Version: 5}); !reflect.DeepEqual(got, before) {
			t.Errorf("the attributes are %+v", got)
		}
	})
}
