package machine

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// A snapshot of a small state is written at once. A large one takes twice the time of its work.
func TestPacedWriter_PausesHalfOfTheTime(t *testing.T) {
	for work, want := range map[time.Duration]time.Duration{900 * time.Millisecond: 900 * time.Millisecond,
		20 * time.Second: 40 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began, w := time.Now(), newPacedWriter(t.Context(), io.Discard)
			for range work / (10 * time.Millisecond) {
				time.Sleep(10 * time.Millisecond) // the work
				if _, err := w.Write([]byte("x")); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); took < want-time.Second || took > want+time.Second {
				t.Errorf("%s of work took %s, want about %s", work, took, want)
			}
		})
	}
}
