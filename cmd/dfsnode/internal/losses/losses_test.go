package losses

import (
	"testing"

	"dfs/test/must"
)

func TestInspection_CountsOnlyAfterTheVotesOfTheLastLossWereVoided(t *testing.T) {
	l := Tracker{Due: make(chan struct{}, 1)}
	expect := func(inspected, want uint64) {
		t.Helper()
		if got := l.Whole(inspected); got != want {
			t.Errorf("an inspection at index %d counts as %d, want %d", inspected, got, want)
		}
	}
	l.Add()
	expect(5, 0)
	must.Do(l.Report(func() (uint64, error) { l.Add(); return 7, nil })) // another disk fails meanwhile
	expect(8, 0)
	must.Do(l.Report(func() (uint64, error) { return 9, nil }))
	expect(8, 0)
	expect(9, 9)
}
