package simnet

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Test is synctest.Test for a test that runs Raft.
//
// Goroutines may remain after the test and its cleanups: messages are still in flight, and Raft never
// completes some futures after a shutdown (see consensus.Await). A deadlock of the test itself fails.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer func() {
		if p := recover(); p != nil && !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		// Fake time begins in 2000, but the term of a recovered cluster counts seconds since 2026.
		time.Sleep(time.Until(time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)))
		test(t)
	})
}
