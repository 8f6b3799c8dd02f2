package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayed_CountsEachPastMomentOnceAndOnlyForItsMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, a, b, began := NewEnv(1, nil), &Link{}, &Link{}, time.Now()
		e.NoteDelay(a, 3*time.Second)
		time.Sleep(2 * time.Second)
		e.NoteDelay(nil, 2*time.Second)
		time.Sleep(8 * time.Second)
		e.NoteDelay(b, time.Minute)
		e.NoteDelay(b, time.Hour)
		time.Sleep(time.Second)
		got := [...]time.Duration{e.Delayed(a, began), e.Delayed(b, began), e.Delayed(nil, began),
			e.Delayed(a, began.Add(3*time.Second))}
		for i := range got {
			got[i] = got[i].Round(time.Second)
		}
		if want := [...]time.Duration{4 * time.Second, 3 * time.Second, 5 * time.Second, time.Second}; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
