package catalog

import (
	"testing"
	"time"
)

func TestPass_WaitsForChangesInProportionToItsSize(t *testing.T) {
	at, now := Position{Index: 100, Term: 2}, time.Now()
	for name, c := range map[string]struct {
		last Pass
		at   Position
		want bool
	}{
		"the first one":             {Pass{}, at, true},
		"nothing has changed":       {Pass{At: at}, at, false},
		"a small table has changed": {Pass{At: at, Records: 10_000}, Position{Index: 101, Term: 2}, true},
		"a large table has changed": {Pass{At: at, Records: 1_000_000, began: now}, Position{Index: 199, Term: 2}, false},
		"and that was long ago": {Pass{At: at, Records: 1_000_000, began: now.Add(-passWait)},
			Position{Index: 101, Term: 2}, true},
		"nothing has changed for long":    {Pass{At: at, began: now.Add(-2 * passWait)}, at, false},
		"a large table has changed a lot": {Pass{At: at, Records: 1_000_000}, Position{Index: 200, Term: 2}, true},
		"something is left to do":         {Pass{At: at, Unfinished: true}, at, true},
		"the cluster was recovered":       {Pass{At: at}, Position{Index: 7, Term: 1 << termBits}, true},
	} {
		if got := c.last.IsDue(c.at); got != c.want {
			t.Errorf("%s: due: %t, want %t", name, got, c.want)
		}
	}
}
