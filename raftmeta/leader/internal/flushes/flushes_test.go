package flushes

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

func attempt(table *Table, seq uint64, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	end, err := table.Await(ctx, Request{Tx: fs.TxID{Seq: seq}})
	end()
	return err
}

func TestFlush_CountsOnlyForItsRequestUntilThatIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New(t.Context(), func(ctx context.Context, _ Request) error { return retry.Sleep(ctx, 3*time.Second) })
		for i, step := range []struct {
			seq  uint64
			want error
		}{{1, fs.ErrStillFlushing}, {2, fs.ErrStillFlushing}, {1, nil}, {1, fs.ErrStillFlushing}} {
			if err := attempt(table, step.seq, 2*time.Second); !errors.Is(err, step.want) {
				t.Errorf("attempt %d: %v", i, err)
			}
		}
	})
}

func TestAbandonedFlushes_AreBoundedAndStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		table := New(t.Context(), func(ctx context.Context, _ Request) error {
			running.Add(1)
			defer running.Add(-1)
			return retry.Sleep(ctx, time.Hour)
		})
		for seq := range uint64(2 * keptMax) {
			if attempt(table, seq, time.Millisecond) == nil {
				t.Fatal("an attempt has not waited")
			}
		}
		before := running.Load()
		if time.Sleep(keptFor); before != keptMax || running.Load() != 0 {
			t.Errorf("%d flushes run, and later %d", before, running.Load())
		}
	})
}

func TestEndOfTerm_SendsTheCallerToTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		term, end := context.WithCancel(t.Context())
		table := New(term, func(ctx context.Context, _ Request) error { return retry.Sleep(ctx, time.Hour) })
		time.AfterFunc(time.Second, end)
		if err := attempt(table, 1, time.Minute); !errors.Is(err, fs.ErrUnavailable) || errors.Is(err, fs.ErrStillFlushing) {
			t.Error(err)
		}
		table.Wait()
	})
}
