package lease

import "testing"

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
