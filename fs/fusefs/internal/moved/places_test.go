package moved

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPlaces_KnowWhereTheKernelHasADirectory(t *testing.T) {
	synctest.Test(t, placesAreKnown)
}

func placesAreKnown(t *testing.T) {
	var p places
	const dir, old, other = 10, 2, 3
	if p.elsewhere(dir, other) {
		t.Fatal("what the kernel does not know is nowhere")
	}
	p.replied(dir, 0, false) // by number: that tells no place
	if p.elsewhere(dir, other) || p.replied(dir, old, false) || p.elsewhere(dir, old) || !p.elsewhere(dir, other) {
		t.Fatalf("after the first name: %+v", p.dirs[dir])
	}
	if !p.replied(dir, other, false) || !p.elsewhere(dir, other) {
		t.Fatal("the kernel may not have moved it when it found it elsewhere, and that must be noticed")
	}
	if !p.elsewhere(dir, old) {
		t.Fatal("nor is it sure that the kernel still has it in the old place")
	}
	p.moved(dir, other, p.renamesOf(dir))
	if !p.elsewhere(dir, other) {
		t.Fatal("the kernel may still act on a reply that named another place")
	}
	time.Sleep(replyDelay)
	if p.elsewhere(dir, other) || !p.elsewhere(dir, old) {
		t.Fatalf("after the move: %+v", p.dirs[dir])
	}
	if p.renamed(dir, lookedUp{1, other}, old); !p.elsewhere(dir, other) || p.elsewhere(dir, old) {
		t.Fatalf("after the rename: %+v", p.dirs[dir])
	}
	p.moved(dir, other, p.renamesOf(dir))
	if p.replied(dir, old, true); !p.elsewhere(dir, old) {
		t.Fatal("the mover has not reported yet")
	}
	if p.moved(dir, old, p.renamesOf(dir)); p.elsewhere(dir, old) {
		t.Fatal("the kernel has acted on the reply to the mover")
	}
	p.moved(dir, other, p.renamesOf(dir))
	p.forget(dir, 3)
	if !p.elsewhere(dir, old) {
		t.Fatal("one of four lookups is left")
	}
	p.forget(dir, 1)
	if len(p.dirs) != 0 {
		t.Fatalf("the kernel has forgotten it, and %d places are left", len(p.dirs))
	}
}

// While the mount is not sure where the kernel has a directory, a program that renames it gets a
// stand-in. The kernel then renames the stand-in, and the directory stays where it was. But if the
// stand-in is left from a rename that failed, the kernel may rename the directory itself. If the mount
// were sure of the wrong parent, a later rename would fail with ESTALE.
func TestPlaces_AreUnsureAfterARenameOfAStandIn(t *testing.T) {
	var p places
	const dir, old, other = 10, 2, 3
	p.replied(dir, old, false)
	p.gaveStandIn(dir, lookedUp{1, other}) // the new name exists, too
	p.gaveStandIn(dir, lookedUp{1, old})
	p.renamed(dir, lookedUp{1, old}, other)
	if at := p.dirs[dir]; !p.elsewhere(dir, old) || !p.elsewhere(dir, other) || len(at.standIns) != 0 {
		t.Fatalf("after the rename of a stand-in: %+v", at)
	}
	p.moved(dir, old, p.renamesOf(dir))
	p.gaveStandIn(dir, lookedUp{1, old})
	p.renamed(dir, lookedUp{2, old}, other) // by another thread, which had the directory in its cache
	if at := p.dirs[dir]; at.Parent != other {
		t.Fatalf("after the rename of the directory: %+v", at)
	}
	for range 2 * standInsMax { // by renames that fail
		p.gaveStandIn(dir, lookedUp{1, old})
	}
	if n := len(p.dirs[dir].standIns); n != standInsMax {
		t.Errorf("%d stand-ins are remembered, want %d", n, standInsMax)
	}
}

// The mover's helper looks the directory up, and a program renames it before the mover has heard of
// that.
func TestPlaces_AreUnsureIfADirectoryIsRenamedWhileTheMoverMovesIt(t *testing.T) {
	var p places
	const dir, old, other = 10, 2, 3
	p.replied(dir, old, false)
	before := p.renamesOf(dir)
	p.replied(dir, other, true)
	p.renamed(dir, lookedUp{1, other}, old)
	p.moved(dir, other, before)
	if !p.elsewhere(dir, other) {
		t.Errorf("the kernel has it in the old place: %+v", p.dirs[dir])
	}
}
