package calltrace

import (
	"testing"
	"testing/synctest"
	"time"
)

// count reads all new calls.
func count(l *Log, by Reader, at *Cursor) (n int, missed bool) {
	*at, missed = l.Read(by, *at, func(*Call) bool { n++; return true })
	return n, missed
}

func TestLog_ShowsUsersOnlyTheirOwnCalls(t *testing.T) {
	var l Log
	var ofRoot, ofAlice Cursor
	count(&l, Reader{UID: 7}, &ofAlice)
	if !l.Wants(7) || l.Wants(0) {
		t.Error("a user's trace must record that user, and nobody else")
	}
	count(&l, Reader{All: true}, &ofRoot)
	for _, uid := range []uint32{0, 7, 8} {
		l.Add(Call{UID: uid})
	}
	all, _ := count(&l, Reader{All: true}, &ofRoot)
	own, missed := count(&l, Reader{UID: 7}, &ofAlice)
	if all != 3 || own != 1 || missed {
		t.Errorf("root sees %d calls, and the user %d; missed: %v", all, own, missed)
	}
}

func TestLog_MarksEachGapAndStopsWithoutReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Log
		var at Cursor
		count(&l, Reader{}, &at)
		for range callsMax + 1 {
			l.Add(Call{})
		}
		if n, missed := count(&l, Reader{}, &at); n != callsMax || !missed {
			t.Errorf("after an overflow: %d calls, missed: %v", n, missed)
		}
		time.Sleep(2 * linger)
		synctest.Wait()
		if l.Wants(0) || l.calls != nil {
			t.Error("the log goes on without readers")
		}
		if n, missed := count(&l, Reader{}, &at); n != 0 || !missed {
			t.Errorf("after a pause: %d calls, missed: %v", n, missed)
		}
	})
}
