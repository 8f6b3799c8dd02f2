package tasks

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestCancel_WaitsForAllTasksAndRefusesNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := New(t.Context()), time.Now()
		g.Loop(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Minute)
		})
		go g.Run(func() { time.Sleep(time.Hour) })
		synctest.Wait()
		if g.Cancel(); time.Since(began) != time.Hour {
			t.Errorf("it waited for %v", time.Since(began))
		}
		late := func() { t.Error("a task runs after Cancel") }
		if g.Go(late) || g.Run(late) {
			t.Error("a task was accepted")
		}
	})
}
