package growth

import (
	"testing"
	"time"
)

func historyOf(days int, used func(day int) int) (h History) {
	for i := range days {
		h = h.With(Day{Date: DateOf(time.Unix(0, 0)).AddDate(0, 0, i), UsedBytes: uint64(used(i)), TotalBytes: 10_000})
	}
	return h
}

func TestFullInDays_FollowsOnlySteadyGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		History
		from, to uint32
	}{
		"steady":         {historyOf(91, func(d int) int { return 100 * d }), 10, 10},
		"just begun":     {historyOf(4, func(d int) int { return 2000 * d }), 0, 0},
		"one import":     {historyOf(200, func(d int) int { return 1000 + 8000*(d/195) }), 0, 0},
		"a weekly cycle": {historyOf(197, func(d int) int { return 8000 + 200*(d%7) }), 0, 0},
		"once a month":   {historyOf(290, func(d int) int { return 1000 * (d / 30) }), 25, 40},
		"a new habit":    {historyOf(330, func(d int) int { return 300 * max(0, d-300) }), 4, 4},
		"shrinking":      {historyOf(50, func(d int) int { return 9900 - d }), 0, 0},
	} {
		if got := c.FullInDays(); got < c.from || got > c.to {
			t.Errorf("%s: full in %d days, want %d to %d", name, got, c.from, c.to)
		}
	}
}

func TestHistory_KeepsAYearAndRecoversFromAWrongClock(t *testing.T) {
	h := historyOf(3650, func(int) int { return 1 })
	last := h[len(h)-1].Date
	h = h.With(Day{Date: last.AddDate(10, 0, 0)}).With(Day{Date: last.Add(day)})
	if len(h) != daysMax || !h[len(h)-1].Date.Equal(last.Add(day)) || !h[len(h)-2].Date.Equal(last) {
		t.Errorf("%d days, of which the last are %v", len(h), h[len(h)-2:])
	}
}
