package limits

import (
	"testing"
	"time"

	"dfs/fs"
)

func TestKeepaliveCounter_WaitsForTwoFromEachMount(t *testing.T) {
	start := time.Now()
	k := &keepaliveCounter{map[fs.SessionID]time.Time{}, map[fs.SessionID]int{}, start}
	at := func(ms int64, idle ...int64) int {
		s := &fs.Status{}
		for i, d := range idle {
			s.Sessions = append(s.Sessions, fs.SessionStatus{Session: fs.Session{ID: fs.SessionID(i + 1)}, IdleMillis: d})
		}
		return k.add(s, start.Add(time.Duration(ms)*time.Millisecond))
	}
	for _, c := range []struct {
		ms   int64
		idle []int64
		want int
	}{
		{100, []int64{500, 500}, 2},       // both were before the start
		{1000, []int64{500, -1}, 2},       // the first one of mount 1; nothing is known about mount 2
		{1100, []int64{500, 1600}, 2},     // the same one again
		{2000, []int64{500, 100}, 1},      // the second of mount 1, the first of mount 2
		{2900, []int64{1400, 100}, 0},     // two from each
		{3000, []int64{1400, 100, 10}, 1}, // a new mount
	} {
		if got := at(c.ms, c.idle...); got != c.want {
			t.Errorf("after %d ms %d mounts are missing, want %d", c.ms, got, c.want)
		}
	}
}
