package cluster

import "time"

// Delay is a time in which a fault holds up messages or goroutines.
type Delay struct {
	link        *Link // nil: it may hit every machine
	from, until time.Time
}

// retryDelay is what a broken connection costs: the longest pause before the next attempt.
const retryDelay = 500 * time.Millisecond

// NoteDelay records a Delay that begins now. link is nil if the fault may hit every machine.
// The Delay counts at once, for a call that fails at this instant.
func (e *Env) NoteDelay(link *Link, lasts time.Duration) *Delay {
	d := &Delay{link, time.Now().Add(-1), time.Now().Add(lasts)}
	e.delays = append(e.delays, d)
	return d
}

// End shortens a Delay whose length was unknown at first.
func (d *Delay) End() { d.until = d.until.Add(-max(0, time.Until(d.until))) }

// Delayed returns for how long faults have held up a machine since some time, or any machine if link
// is nil. Delays that overlap count once.
func (e *Env) Delayed(link *Link, since time.Time) (sum time.Duration) {
	for _, d := range e.delays {
		if d.until.After(since) && (link == nil || d.link == nil || d.link == link) {
			sum += max(0, min(time.Since(since), time.Since(d.from))-max(0, time.Since(d.until)))
			since = d.until
		}
	}
	return sum
}
