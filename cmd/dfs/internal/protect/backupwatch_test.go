package protect

import (
	"testing"
	"time"

	"dfs/fs"
)

func TestFindPlace_NeedsTheHostOnlyIfSeveralHaveThePath(t *testing.T) {
	all := []fs.BackupStatus{{Place: "a:/b"}, {Place: "c:/b"}, {Place: "a:/x/y"}, {Place: "a:/old"}, {Place: "/old"}}
	for name, want := range map[string]string{"c:/b": "c:/b", "/x/y": "a:/x/y", "/old": "/old", "/b": "", "/y": ""} {
		if got, err := findPlace(all, name); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestObservedPeriod_FollowsACronJobAndSparesAFrequentService(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct{ usual, known, want time.Duration }{
		{0, 0, 0}, {day, 0, 0}, {day, time.Hour, 0}, {7 * day, 0, 7 * day}, {day, 7 * day, day}, {0, 7 * day, day},
	} {
		if got := observedPeriod(c.usual, c.known); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
