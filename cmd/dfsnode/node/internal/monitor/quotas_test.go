package monitor

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
)

func TestQuotas_AreReadLessOftenIfThatTakesLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for takes, want := range map[time.Duration]int{time.Millisecond: 30, 2 * time.Second: 3} {
			q, reads := &Quotas{}, 0
			for range 30 {
				var x diagnosis.Examination
				err := q.Read(&x, func(fs.QuotaID, int, bool) ([]fs.Quota, error) {
					reads++
					time.Sleep(takes)
					return []fs.Quota{{Used: fs.Usage{Bytes: 1}, Limits: fs.Limits{Bytes: 1}}}, nil
				})
				if err != nil || len(x.FullQuotas) != 1 {
					t.Fatal(x.FullQuotas, err)
				}
				time.Sleep(examineEvery)
			}
			if reads != want {
				t.Errorf("%d reads of %v each, want %d", reads, takes, want)
			}
		}
	})
}
