package leases

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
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

// Otherwise a snapshot right after an election would lack what the mounts have buffered.
func TestSettle_FailsUntilEachSessionHasReclaimedItsLeases(t *testing.T) {
	at(t, []fs.SessionID{9}, func(t *testing.T, o *office) {
		if err := o.Settle(t.Context()); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("before the session has attached: %v", err)
		}
		o.attach(9)
		must.Succeed(t, o.Settle(t.Context()))
	})
}

func TestPause_GrantsNoExclusiveLeaseUntilItsEnd(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		held := o.hold(1, fs.LeaseExclusive, 5)
		var end func()
		pause := o.later(func(l *later) { end, l.err = o.Pause(t.Context()) })
		if !pause.waits() {
			t.Fatal("Pause does not wait for the flush")
		}
		o.giveBack(1, held, fs.LeaseNone)
		if pause.waits() || pause.err != nil {
			t.Fatalf("Pause has not ended well: %v", pause.err)
		}
		o.Open(9)
		o.attach(9)
		for _, s := range []fs.SessionID{1, 9} {
			if o.read(t.Context(), s, fs.LeaseExclusive, 5).waits() || o.table.Holds(s, 5) == fs.LeaseExclusive {
				t.Errorf("session %d waits, or has got the lease", s)
			}
		}
		end()
		o.hold(1, fs.LeaseExclusive, 5)
	})
}

func TestSettle_TimesOutOnlyWithoutProgress(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		held := o.hold(1, fs.LeaseExclusive, 5)
		ctx, cancel := WithStallTimeout(t.Context(), time.Second, fs.ErrUnavailable)
		defer cancel()
		settle := o.later(func(l *later) { l.err = o.Settle(ctx) })
		for range 5 {
			time.Sleep(time.Second / 2)
			next := o.hold(1, fs.LeaseExclusive, held.Ino+1)
			o.giveBack(1, held, fs.LeaseNone)
			held = next
		}
		if !settle.waits() {
			t.Fatalf("while leases are released: %v", settle.err)
		}
		time.Sleep(2 * time.Second)
		if settle.waits() || !errors.Is(settle.err, fs.ErrUnavailable) {
			t.Errorf("without progress: %v", settle.err)
		}
	})
}

func TestSettle_AsksForAnotherAttemptOnlyAfterProgress(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		held := o.hold(1, fs.LeaseExclusive, 5)
		for _, progress := range []bool{true, false} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			defer cancel()
			settle := o.later(func(l *later) { l.err = o.Settle(ctx) })
			if !settle.waits() {
				t.Fatalf("the call has not waited: %v", settle.err)
			}
			if progress {
				o.hold(1, fs.LeaseExclusive, 6)
				o.giveBack(1, held, fs.LeaseNone)
			}
			<-ctx.Done()
			if settle.waits() || errors.Is(settle.err, fs.ErrStillFlushing) != progress {
				t.Errorf("progress is %v: %v", progress, settle.err)
			}
		}
	})
}

func TestSettle_EndsAlthoughASlowMountGoesOnCreatingFiles(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		held := o.hold(1, fs.LeaseExclusive, 5)
		ctx, cancel := WithStallTimeout(t.Context(), time.Second, fs.ErrUnavailable)
		defer cancel()
		settle := o.later(func(l *later) { l.err = o.Settle(ctx) })
		for range fs.JournalMax + 2 {
			time.Sleep(time.Second / 2)
			next := o.hold(1, fs.LeaseExclusive, held.Ino+1)
			o.giveBack(1, held, fs.LeaseNone)
			held = next
		}
		if settle.waits() || settle.err != nil {
			t.Errorf("Settle has not ended well: %v", settle.err)
		}
	})
}

func TestPauseAndDrain_GrantNoExclusiveLeaseToAQueuedRequestOrANewInode(t *testing.T) {
	for name, stop := range map[string]func(*office) (func(), error){
		"pause": func(o *office) (func(), error) { return o.Pause(o.t.Context()) },
		"drain": func(o *office) (func(), error) { return o.Drain(o.t.Context(), 1) },
	} {
		at(t, nil, func(t *testing.T, o *office) {
			held := o.hold(2, fs.LeaseShared, 5)
			queued := o.read(t.Context(), 1, fs.LeaseExclusive, 5)
			if !queued.waits() {
				t.Fatal("the request does not wait")
			}
			defer must.Get(stop(o))()
			if o.giveBack(2, held, fs.LeaseNone); queued.waits() || len(queued.list) > 0 {
				t.Errorf("%s: the queued request gets %v", name, queued.list)
			}
			w := o.begin(t.Context(), 1, fs.LeaseCall{Want: fs.LeaseExclusive}, nil, &fs.Create{Near: 1, Ino: 6})
			if w.waits() || w.err != nil || len(w.work.Born()) > 0 {
				t.Errorf("%s: the new inode gets a lease, or %v", name, w.err)
			}
		})
	}
}

func TestSettle_WaitsForAllPartsOfManyLeases(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		inos := make([]fs.Ino, settleSize+1)
		for i := range inos {
			inos[i] = fs.Ino(i + 1)
		}
		must.Get(o.Read(t.Context(), 1, fs.LeaseExclusive, inos...))
		time.Sleep(overtaking)
		settle := o.later(func(l *later) { l.err = o.Settle(t.Context()) })
		for settle.waits() {
			for _, r := range o.recalls(1) {
				o.giveBack(1, fs.Lease{Ino: r.Ino, Seq: r.Seq}, fs.LeaseNone)
			}
		}
		if left := o.table.Count(1); left > 0 || settle.err != nil {
			t.Errorf("%d leases are left, %v", left, settle.err)
		}
	})
}

func TestSilentHolder_IsSkippedOnlyBySettleAndOnlyUntilItIsBack(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		o.hold(2, fs.LeaseExclusive, 5)
		settle := func() *later { return o.later(func(l *later) { l.err = o.Settle(t.Context()) }) }
		read, first := o.read(t.Context(), 1, fs.LeaseShared, 5), settle()
		if !read.waits() || !first.waits() {
			t.Fatal("the calls do not wait")
		}
		if o.SetSilent(2, true); !read.waits() || first.waits() {
			t.Errorf("the read waits: %v; Settle waits: %v", read.waits(), first.waits())
		}
		if o.SetSilent(2, false); !settle().waits() {
			t.Error("Settle skips a session that is back")
		}
	})
}

func TestPausesAndDrains_LastUntilTheLastOneEnds(t *testing.T) {
	at(t, nil, func(t *testing.T, o *office) {
		for name, begin := range map[string]func() (func(), error){
			"pause": func() (func(), error) { return o.Pause(t.Context()) },
			"drain": func() (func(), error) { return o.Drain(t.Context(), 1) },
		} {
			first, second := must.Get(begin()), must.Get(begin())
			first()
			if got := must.Get(o.Read(t.Context(), 1, fs.LeaseExclusive, 5)); len(got) > 0 {
				t.Fatalf("during the second %s: %v", name, got)
			}
			second()
		}
	})
}
