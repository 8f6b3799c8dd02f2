package leases

import (
	"testing"

	"dfs/fs"
)

func TestSettle_WaitsForAllSessionsAtOnceAndForEachLeaseOnce(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		busy, other, slow := o.hold(1, fs.LeaseExclusive, 5), o.hold(1, fs.LeaseExclusive, 6), o.hold(2, fs.LeaseExclusive, 7)
		settle := o.later(func(l *later) { l.err = o.Settle(t.Context()) })
		if first, second := o.recalls(1), o.recalls(2); len(first) != 2 || len(second) != 1 {
			t.Fatalf("the sessions hear %v and %v", first, second)
		}
		o.giveBack(2, slow, fs.LeaseNone)
		o.giveBack(1, busy, fs.LeaseNone)
		o.hold(1, fs.LeaseExclusive, 5) // for later changes
		created := o.hold(1, fs.LeaseExclusive, 8)
		o.giveBack(1, other, fs.LeaseNone)
		if got := o.recalls(1); len(got) != 1 || got[0].Ino != created.Ino || !settle.waits() {
			t.Fatalf("in the second round the session hears %v", got)
		}
		o.giveBack(1, created, fs.LeaseNone)
		if settle.waits() || settle.err != nil {
			t.Errorf("Settle has not ended well: %v", settle.err)
		}
	})
}
