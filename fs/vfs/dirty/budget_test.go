package dirty

import "testing"

func TestBudget_LetsOneLargeRequestPassAlone(t *testing.T) {
	b := NewBudget(10)
	if err := b.Take(t.Context(), 100, func() {}); err != nil {
		t.Fatal(err)
	}
	pressed := make(chan struct{}, 1)
	taken := make(chan error, 1)
	go func() { taken <- b.Take(t.Context(), 1, func() { pressed <- struct{}{} }) }()
	<-pressed
	b.Give(100)
	if err := <-taken; err != nil || b.InUse() != 1 {
		t.Fatal(err, b.InUse())
	}
}

// The writer must then start the next flush.
func TestBudget_WakesWritersAfterAFlushThatFreesNothing(t *testing.T) {
	b := NewBudget(1)
	b.TryTake(1)
	retry := b.TryTake(1)
	b.Give(0)
	select {
	case <-retry:
	default:
		t.Error("the writer keeps waiting")
	}
}
