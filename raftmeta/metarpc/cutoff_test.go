package metarpc

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	"dfs/fs"
)

func TestMount_IsCutOffOnlyWhileItMissesOneLeaderForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{cutOff: &cutOffMounts{}}
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(cutOffHeader, "h:/m"))
		for _, step := range []struct {
			leader  string
			seconds int
			want    []string
		}{{"", 60, nil}, {"a", 5, nil}, {"b", 5, nil}, {"b", 5, []string{"h:/m"}}, {"", 11, nil}} {
			for range step.seconds {
				s.cutOff.note(ctx, &fs.NotLeaderError{Leader: step.leader})
				time.Sleep(time.Second)
			}
			if got := s.CutOffMounts("b"); !slices.Equal(got, step.want) {
				t.Errorf("after %+v: %q", step, got)
			}
			if got := s.CutOffMounts("the next leader"); got != nil {
				t.Errorf("after %+v and an election: %q", step, got)
			}
		}
	})
}
