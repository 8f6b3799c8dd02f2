package retry

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep_EndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if err := Sleep(t.Context(), time.Second); err != nil || time.Since(began) != time.Second {
			t.Errorf("slept for %v, %v", time.Since(began), err)
		}
		cause := errors.New("stopped")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(cause) })
		if err := Sleep(ctx, time.Hour); !errors.Is(err, cause) || time.Since(began) != 2*time.Second {
			t.Errorf("slept until %v, %v", time.Since(began), err)
		}
	})
}

func TestBackoff_DoublesBetweenItsBounds(t *testing.T) {
	b := Backoff{Min: 100 * time.Millisecond, Max: 300 * time.Millisecond}
	for round := range 2 {
		for i, whole := range []time.Duration{100, 200, 300, 300} {
			whole *= time.Millisecond
			if got := b.Next(); got < whole/2 || got > whole {
				t.Errorf("round %d: delay %d is %v, not between half of %v and all of it", round, i, got, whole)
			}
		}
		b.Reset()
	}
}

func TestEvery_CallsOncePerPeriodUntilItsContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		began := time.Now()
		var calls []time.Duration
		Every(ctx, time.Second, func() { calls = append(calls, time.Since(began)) })
		if !slices.Equal(calls, []time.Duration{time.Second, 2 * time.Second}) {
			t.Errorf("called at %v", calls)
		}
	})
}
