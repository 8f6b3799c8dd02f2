package locktable

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

func TestHandover_KeepsWhatTheMountKnowsOfItsLocks(t *testing.T) {
	table, next, s, h := New(), New(), &session.Session{}, &handle{}
	l := bytesOf(1, fs.LockWrite, 0, 9)
	o := table.Use(l)
	granted := answer(table, s, o, h, l, fs.LockAnswer{State: fs.LockGranted, Delegated: true, OpenElsewhere: true})
	table.DescriptorClosed(h)
	table.Recalled(1)
	ticket, _ := table.NewTicket()
	if table.IsSettled() {
		t.Error("the table is settled during a request")
	}
	table.Release(o)
	saved := table.Save(map[Handle]uint64{h: 7})
	next.Restore(s, &saved, map[uint64]Handle{7: h})

	if holds, shared := next.HoldsWrite(next.Find(l), 0, 9); !holds || !shared || !next.MayBeClosed(1) {
		t.Errorf("held: %v; open elsewhere: %v; perhaps closed: %v", holds, shared, next.MayBeClosed(1))
	}
	if here, recalled := next.Delegated(1); here || !recalled {
		t.Errorf("the mount decides: %v; the delegation is recalled: %v", here, recalled)
	}
	if c := next.BeginCall(fs.LockCall{Lock: *l}); c.Returns != granted.Seq {
		t.Errorf("the next call returns the delegation %d, want %d", c.Returns, granted.Seq)
	}
	if again, _ := next.NewTicket(); again <= ticket {
		t.Errorf("ticket %d follows %d", again, ticket)
	}
}

func TestHandover_KeepsEachRangeWithItsTypeAndProcess(t *testing.T) {
	table, s, o, h := writeLocked(true)
	read := bytesOf(1, fs.LockRead, 20, 29)
	read.PID = 7
	table.Requesting(o, read)
	last := answer(table, s, o, h, read, fs.LockAnswer{State: fs.LockGranted, Delegated: true})
	table.Requested(o, read, true)
	saved, next := table.Save(nil), New()
	next.Restore(s, &saved, nil)
	first := *bytesOf(1, fs.LockWrite, 0, 9)
	first.PID = 7
	all := next.Reclaim(s)
	if !slices.Equal(all.Locks, []fs.Lock{first, *read}) || all.Seq <= last.Seq {
		t.Errorf("after call %d the next process reclaims %+v", last.Seq, all)
	}
	if next.EndSession(s); next.BeginCall(fs.LockCall{Lock: first}).Returns != 0 {
		t.Error("the delegation outlives its session")
	}
}
