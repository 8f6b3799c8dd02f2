package trash

import (
	"slices"
	"testing"
	"testing/synctest"

	"dfs/fs"
)

func TestEmptying_ProgressNeverGoesBackWhenMoreIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := []uint64{100, 60, 0, 90, 10} // 0: from an older leader
		state := func() (s fs.TrashState, _ error) {
			if len(left) > 0 {
				s, left = fs.TrashState{Emptying: true, NamesLeft: left[0]}, left[1:]
			}
			return s, nil
		}
		var got [][2]uint64
		err := awaitEmptied(t.Context(), state, func(done, total uint64) { got = append(got, [2]uint64{done, total}) })
		if want := [][2]uint64{{0, 100}, {40, 100}, {40, 130}, {120, 130}}; err != nil || !slices.Equal(got, want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	})
}
