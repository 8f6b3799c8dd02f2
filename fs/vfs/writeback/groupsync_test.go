package writeback

import "testing"

func TestGroup_PacksAFileOnceForAllItsCalls(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, q := r.createSynced("f"), r.syncQueues[syncKind{}]
		for range busyCalls + 3 {
			q.join(n)
		}
		if g := q.next; g.calls != 3 || len(g.inodes) != 1 {
			t.Errorf("the group has %d calls and %d files", g.calls, len(g.inodes))
		}
	})
}
