// Package broadcast wakes goroutines that wait for a change.
package broadcast

// Change tells any number of goroutines that something has changed. The zero value is ready to use.
// The mutex of what changes must be held during each call.
type Change struct {
	next chan struct{} // nil: nobody waits
}

// Next returns a channel that is closed at the next call of Announce.
func (c *Change) Next() <-chan struct{} {
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

// Announce wakes all that wait for the channel of Next.
func (c *Change) Announce() {
	if c.next != nil {
		close(c.next)
		c.next = nil
	}
}

// Notify wakes the one goroutine that receives from c, a channel of capacity 1. It never blocks: if
// a notification is pending already, the two count as one.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
