package diagnosis

import (
	"slices"
	"testing"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

func TestMirrorAlarms_ShowAStopAndDamageUntilThePromotion(t *testing.T) {
	for role, want := range map[fs.MirrorRole][]string{
		fs.MirrorFollowing: {"mirror-lacks-data"},
		fs.MirrorStopped:   {"mirror-lacks-data", "mirror-stopped"},
		fs.MirrorReverting: {"mirror-lacks-data", "promotion-unfinished"},
		fs.MirrorPromoted:  nil,
	} {
		var got []string
		s := &fs.Status{Mirror: fs.Mirror{Role: role, Damaged: &[]fs.UncopiedFile{{Path: "/f"}}}}
		mirrorAlarms(s, func(k *kind.Kind, _, _ string, _ ...any) *Finding {
			got = append(got, k.Name)
			return &Finding{}
		})
		if !slices.Equal(got, want) {
			t.Errorf("a mirror that is %s has the alarms %q, want %q", role, got, want)
		}
	}
}
