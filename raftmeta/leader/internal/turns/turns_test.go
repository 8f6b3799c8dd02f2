package turns

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func commitSeries(t *testing.T, table *Table, s fs.SessionID) {
	for range seriesMin {
		must.Get(table.Take(t.Context(), s, 1))()
	}
}

func TestBatches_AreSmallOnlyWhileOthersCommitSmallTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		want := func(when string, first, second int) {
			t.Helper()
			if a, b := table.BatchOps(1), table.BatchOps(2); a != first || b != second {
				t.Errorf("%s, the sizes are %d and %d", when, a, b)
			}
		}
		commit := func(s fs.SessionID, ops int) { must.Get(table.Take(t.Context(), s, ops))() }
		commit(1, 1000)
		commit(2, batchOps)
		commit(0, 1)
		want("with two bulk jobs and the leader's own work", 0, 0)
		for range 10 {
			commit(2, 1)
			commit(2, 1)
			want("beside an fsync of a new file in each second", 0, 0)
			time.Sleep(time.Second)
		}
		for n := range seriesMin {
			end := must.Get(table.Take(t.Context(), 2, 1))
			time.Sleep(2 * pauseMax)
			if n == seriesMin-1 {
				want("while a series waits behind large batches", batchOps, 0)
			}
			end()
		}
		commitSeries(t, &table, 1)
		want("after series of both", batchOps, batchOps)
		time.Sleep(pauseMax)
		want("later", 0, 0)
		for range 2 {
			time.Sleep(time.Minute)
			commit(3, 1)
		}
		if len(table.begun) != 1 {
			t.Errorf("the table has the series %v", table.begun)
		}
	})
}

func TestCrowdedSessions_TakeTurnsAndSmallTransactionsPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		commitSeries(t, &table, 9)
		end := must.Get(table.Take(t.Context(), 1, batchOps))
		var order []fs.SessionID
		for _, s := range []fs.SessionID{1, 1, 1, 2, 2, 3} {
			go func() {
				defer must.Get(table.Take(t.Context(), s, batchOps))()
				order = append(order, s)
			}()
			synctest.Wait()
		}
		must.Get(table.Take(t.Context(), 1, smallOps))()
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := table.Take(impatient, 4, batchOps); err == nil || len(order) > 0 {
			t.Errorf("during a turn, the error is %v, and the sessions %v have had theirs", err, order)
		}
		end()
		if synctest.Wait(); !slices.Equal(order, []fs.SessionID{2, 3, 1, 2, 1, 1}) {
			t.Errorf("the order is %v", order)
		}
	})
}
