package session

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func TestPins_AnUnpinOnItsWayIsNotOvertaken(t *testing.T) {
	p := NewPins()
	if err := p.Hold(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	p.Release(7)
	if got := p.TakeUnpins(1); len(got) != 1 {
		t.Fatal(got)
	}
	held := make(chan error, 1)
	go func() { held <- p.Hold(t.Context(), 7) }()
	select {
	case <-held:
		t.Fatal("held while the unpin is on its way")
	case <-time.After(10 * time.Millisecond): // long enough for a hold that does not wait
	}
	p.Acknowledged(1)
	if err := <-held; err != nil {
		t.Fatal(err)
	}
	if got := p.TakeUnpins(2); len(got) != 0 {
		t.Fatalf("%v are unpinned though held", got)
	}
}

func TestPins_LostUnpinsAreSentAgain(t *testing.T) {
	p := NewPins()
	if err := p.Hold(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	p.Release(7)
	p.TakeUnpins(1)
	p.Reattached()
	if got := p.TakeUnpins(1); len(got) != 1 {
		t.Fatal(got)
	}
	p.Acknowledged(1)
	if p.Len() != 0 {
		t.Fatal("an unpinned inode is remembered")
	}
}

func TestSession_KnowsTheNumbersThatWereAllocatedToIt(t *testing.T) {
	r := New(fs.Session{ID: 1})
	for n := range fs.Ino(rangesMax + 1) {
		r.AddInos(fs.InoRange{From: 100 * (n + 1), N: 10})
	}
	for ino, want := range map[fs.Ino]bool{100: false, 200: true, 209: true, 210: false, 909: true, 910: false} {
		if got := r.Allocated([]fs.Op{&fs.Setattr{Ino: 1}, &fs.Create{Ino: ino}}); got != want {
			t.Errorf("%d: %v", ino, got)
		}
	}
}

// After an Attach that failed, the pins still have to be reported.
func TestPins_AreReportedAgainAfterAnAttachFailed(t *testing.T) {
	p := NewPins()
	p.HoldUnreported(7)
	if got := p.List(); len(got) != 1 {
		t.Fatal(got)
	}
	if !p.IsUnreported(7) {
		t.Fatal("counted as told by a list that may never arrive")
	}
	p.Reattached()
	if p.TakeUnreported(); p.IsUnreported(7) {
		t.Fatal("not reported after the first keepalive")
	}
}

func TestPins_CountAsReportedOnlyAfterTheReply(t *testing.T) {
	p := NewPins()
	p.HoldUnreported(7)
	p.TakeUnpins(1)
	if p.TakeUnreported(); !p.AnyUnreported() || !p.IsUnreported(7) {
		t.Fatal("counted as told by a keepalive that may never arrive")
	}
	if p.Acknowledged(1); p.AnyUnreported() || p.IsUnreported(7) {
		t.Fatal("not reported after the reply")
	}
}

// If the leader refuses the call for a removed file, that file must not look open to other mounts.
func TestPins_OfAPinCallAreNotReported(t *testing.T) {
	p := NewPins()
	p.HoldUnreported(7)
	p.Release(7)
	for _, ino := range []fs.Ino{7, 8} {
		if err := p.Hold(t.Context(), ino); err != nil {
			t.Fatal(err)
		}
	}
	if got := p.TakeUnreported(); len(got) != 0 {
		t.Fatalf("reported %v", got)
	}
	p.HoldUnreported(8)
	if got := p.TakeUnreported(); len(got) != 1 {
		t.Fatalf("reported %v for a user without a call", got)
	}
}

// The leader may have got a Pin call whose caller has given up.
func TestPins_AnUnreportedPinIsUnpinnedToo(t *testing.T) {
	p := NewPins()
	if err := p.Hold(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	p.TakeUnpins(1)
	p.Release(7)
	p.TakeUnreported()
	if got := p.TakeUnpins(2); len(got) != 1 {
		t.Fatalf("unpinned %v", got)
	}
}

func TestPins_AUserThatComesDuringAnUnpinIsReported(t *testing.T) {
	p := NewPins()
	p.HoldUnreported(7)
	p.Reported(7)
	p.Release(7)
	p.TakeUnpins(1)
	p.HoldAgain(7)
	p.Acknowledged(1)
	p.TakeUnpins(2)
	if got := p.TakeUnreported(); len(got) != 1 {
		t.Fatalf("reported %v", got)
	}
}

func TestPins_AnUnpinIsNotOvertakenByTheReleaseOfItsLease(t *testing.T) {
	const last, open = 2 * unpinsMax, 3 * unpinsMax
	p := NewPins()
	p.HoldAgain(open)
	for ino := fs.Ino(1); ino <= last; ino++ {
		p.HoldAgain(ino)
		p.Release(ino)
	}
	got := p.TakeUnpinsWith(1, fs.LeaseRelease{Ino: last}, fs.LeaseRelease{Ino: open})
	if !slices.Contains(got, last) || slices.Contains(got, open) {
		t.Error("of the released inodes, exactly the closed one must be unpinned")
	}
	if n := len(got) + len(p.TakeUnpins(2)) + len(p.TakeUnpins(3)); n != last {
		t.Errorf("%d unpins, want %d", n, last)
	}
}

func TestPins_OfANewStreamWaitForItsOwnAcknowledgements(t *testing.T) {
	p := NewPins()
	p.Acknowledged(9)
	p.Reattached()
	p.HoldUnreported(7)
	p.TakeUnpins(1)
	if p.TakeUnreported(); !p.IsUnreported(7) {
		t.Error("the pin counts as reported by a keepalive that may never arrive")
	}
}

func TestPins_AUserThatComesDuringAnUnpinIsReportedAfterFurtherKeepalives(t *testing.T) {
	p := NewPins()
	p.HoldAgain(7)
	p.Release(7)
	p.TakeUnpins(1)
	p.HoldAgain(7)
	p.TakeUnreported()
	p.Acknowledged(1)
	p.TakeUnpins(2)
	if got := p.TakeUnreported(); len(got) != 1 {
		t.Errorf("reported %v", got)
	}
}

func TestTx_SaysWhatWasCommittedBeforeItsBlobWasStaged(t *testing.T) {
	s := New(fs.Session{ID: 1})
	s.NoteCommitted(5)
	id := s.Begin()
	s.NoteCommitted(9)
	if tx := s.Tx(id, nil, []fs.BlobInfo{{}}); tx.StagedAfter != 5 {
		t.Errorf("the blob was staged after %d", tx.StagedAfter)
	}
}

func TestNextProcess_DoesNotRepeatATransactionThatBeganAfterTheHandover(t *testing.T) {
	s := New(fs.Session{ID: 1})
	next := Continue(s.Session, s.Used())
	if late, first := s.Begin(), next.Begin(); first.Seq <= late.Seq {
		t.Errorf("%v follows %v", first, late)
	}
}

func TestCurrent_KeepsItsSessionIfAnEarlierOneIsDroppedAgain(t *testing.T) {
	s := New(fs.Session{ID: 2})
	if c := NewCurrent(s); c.Drop(New(fs.Session{ID: 1})) || c.Get() != s {
		t.Error("the session is dropped")
	}
}

func TestOrigins_TellHowTheLastSessionHasEnded(t *testing.T) {
	for _, hadLocks := range []bool{false, true} {
		o := NewOrigins()
		o.End(hadLocks, 7)
		if got, last := o.LastEnd(); got != hadLocks || last != 7 {
			t.Errorf("with locks %t: got %t, %d", hadLocks, got, last)
		}
	}
}

func TestNextProcess_KeepsTheInodeNumbersAndSkipsTheBlobs(t *testing.T) {
	s := New(fs.Session{ID: 1, Replicas: 3})
	s.AddInos(fs.InoRange{From: 10, N: 5})
	next := Continue(s.Session, s.Used())
	if next.NextBlob() == s.NextBlob() || !next.Allocated([]fs.Op{&fs.Create{Ino: 10}}) {
		t.Error("it repeats a blob, or has forgotten its range")
	}
	if tx := next.Tx(next.Begin(), nil, nil); tx.Replicas != 3 {
		t.Errorf("a transaction asks for %d replicas", tx.Replicas)
	}
}

func TestTx_UsesTheLatestIndexEvenIfTheLogHasShrunk(t *testing.T) {
	s := New(fs.Session{ID: 1})
	s.NoteCommitted(9)
	s.NoteCommitted(5)
	if tx := s.Tx(s.Begin(), nil, make([]fs.BlobInfo, 1)); tx.StagedAfter != 5 {
		t.Errorf("the blob is staged after %d", tx.StagedAfter)
	}
}

func TestPins_AreUnpinnedAgainWhenNoRequestCanArriveAnyMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPins()
		p.HoldAgain(8)
		p.Requested(7, 8)
		time.Sleep(requestLife + time.Second)
		if got := p.TakeUnpinsWith(1); !slices.Equal(got, []fs.Ino{7}) {
			t.Errorf("it unpins %v", got)
		}
		if p.Reported(7); p.HoldUnreported(7) {
			t.Error("a late reply lets a pin overtake the unpin")
		}
	})
}
