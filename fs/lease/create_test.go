package lease

import (
	"testing"

	"dfs/fs"
)

// The mount repeats a transaction that creates an inode, because the reply was lost. Another
// session has found the inode in the meantime, and waits for the lease.
func TestBorn_ARepetitionRevokesTheLeaseAgain(t *testing.T) {
	table := NewTable(nil)
	first := table.Born(1, 5, true)
	table.Ask(&Request{Session: 2, Ino: 5, Kind: Hold, Mode: Shared})
	if recalls, _ := table.Take(); len(recalls) != 1 || recalls[0].Seq != first.Seq {
		t.Fatalf("revoked: %v", recalls)
	}
	again := table.Born(1, 5, true)
	if recalls, _ := table.Take(); len(recalls) != 1 || recalls[0].Seq != again.Seq {
		t.Errorf("after the repetition: %v, want the revocation of %v", recalls, again)
	}
}

func TestBorn_GrantsNothingThatMayConflict(t *testing.T) {
	table := NewTable([]fs.SessionID{1})
	if g := table.Born(1, 5, true); g.Mode != None {
		t.Errorf("a session that has yet to reclaim its leases gets %+v", g)
	}
	if g := table.Born(2, 6, false); g.Mode != None {
		t.Errorf("in the grace period, an inode that may exist gets %+v", g)
	}
	table.Told(1)
	table.Ask(&Request{Session: 2, Ino: 7, Kind: Hold, Mode: Shared})
	if g := table.Born(1, 7, true); g.Mode != None {
		t.Errorf("beside another session's lease, a repetition gets %+v", g)
	}
}

func TestUnborn_LeavesALaterGrant(t *testing.T) {
	table := NewTable(nil)
	first := table.Born(1, 5, true)
	table.Born(1, 5, true)
	if table.Unborn(1, first); table.Holds(1, 5) != Exclusive {
		t.Error("the lease is gone")
	}
}
