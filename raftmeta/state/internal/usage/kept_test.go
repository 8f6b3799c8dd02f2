package usage

import (
	"slices"
	"testing"
)

func TestSpanSet_KeepsOnlyWhatOverlapsAndJoinsIt(t *testing.T) {
	old := []span{{ino: 2, off: 100, end: 200}, {ino: 2, off: 300, end: 400}}
	var used spanSet
	for n := range uint64(100_000) {
		used.addOverlaps(old, span{ino: 2, off: 150, end: 350})
		used.addOverlaps(old, span{ino: 2, off: 400 + 2*n, end: 401 + 2*n})
		used.addOverlaps(old, span{ino: 3, off: 0, end: 1000})
	}
	if cap(used.spans) > 100 {
		t.Errorf("the set has space for %d spans", cap(used.spans))
	}
	if got, want := used.joined(), []span{{ino: 2, off: 150, end: 200}, {ino: 2, off: 300, end: 350}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
