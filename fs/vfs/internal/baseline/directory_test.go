package baseline

import (
	"testing"

	"dfs/fs"
)

func TestDirectory_MatchesOnlyIfNobodyElseHasChangedIt(t *testing.T) {
	for name, c := range map[string]struct {
		saved, version uint64
		ino            fs.Ino
		ctime          fs.Time
		want           bool
	}{
		"unchanged":                  {3, 3, 5, 100, true},
		"another directory":          {3, 3, 6, 100, false},
		"changed by a slow clock":    {3, 4, 5, 90, false},
		"changed by the mount":       {3, 4, 5, 120, true},
		"unknown version, unchanged": {0, 4, 5, 100, true},
		"unknown version, changed":   {0, 4, 5, 101, false},
	} {
		d := Directory{Ino: 5, Version: c.saved, Since: 100, OwnCtimes: []fs.Time{120}}
		if got := d.Matches(c.ino, c.version, c.ctime); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
