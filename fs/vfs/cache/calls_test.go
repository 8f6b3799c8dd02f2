package cache

import (
	"testing"

	"dfs/fs"
)

func TestCallsInFlight_StayBoundedWhileCallsOverlap(t *testing.T) {
	c := newCallsInFlight()
	c.begin(0)
	for stamp := Stamp(1); stamp < 10*pruneMin; stamp++ {
		c.begin(stamp)
		c.noteChange(fs.Ino(stamp), stamp+1)
		c.end(stamp - 1)
		if c.changed[fs.Ino(stamp)] == 0 || len(c.changed) > pruneMin {
			t.Fatalf("at %d, the last change is forgotten or %d changes are kept", stamp, len(c.changed))
		}
	}
}
