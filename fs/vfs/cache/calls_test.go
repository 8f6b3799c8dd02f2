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

func TestCallsInFlight_KeepTheLastChangesForTheOldestCall(t *testing.T) {
	c := newCallsInFlight()
	for _, stamp := range []Stamp{0, 5, 5} {
		c.begin(stamp)
	}
	for ino := range fs.Ino(pruneMin) {
		c.noteChange(ino, 2)
	}
	c.noteChange(1, 1)
	if c.end(5); c.changed[1] != 2 {
		t.Errorf("the last change has the stamp %d", c.changed[1])
	}
}
