package messenger

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
)

const (
	sendTimeout = 30 * time.Second
	// A failed message is tried again after retryAfter, and less often when that has gone on for long.
	retryAfter, retryLater, retryLaterFrom = 30 * time.Second, 15 * time.Minute, time.Hour
	// The pause after a message doubles with each one within gapWindow, from gapMin up to a limit.
	gapMin, gapMax, gapMaxCritical, gapWindow = 15 * time.Second, time.Hour, 5 * time.Minute, 6 * time.Hour
)

// outbox has a ledger, and sends its changes. Only the goroutine of Run uses it.
type outbox struct {
	alerts.Ledger
	*run
	isDirty bool // the Ledger has changed since it was stored

	cluster   string
	observed  time.Time // Judgement.At
	sightings map[key]sighting

	attempts map[string]*attempt // the last one of each receiver
}

// attempt is one message on its way.
type attempt struct {
	done   chan error // capacity 1; nil once the result is collected
	ended  time.Time
	cursor uint64
	test   string
	isNews bool // it has changes of alerts
}

func (r *run) newOutbox(l alerts.Ledger) *outbox {
	if l.Deliveries == nil {
		l.Deliveries = map[string]alerts.Delivery{}
	}
	return &outbox{Ledger: l, run: r, attempts: map[string]*attempt{}}
}

// collect brings the deliveries up to date with the receivers, and with the attempts that have ended.
func (o *outbox) collect(receivers alerts.Receivers) {
	before := len(o.Deliveries)
	maps.DeleteFunc(o.Deliveries, func(name string, _ alerts.Delivery) bool { return receivers.Index(name) < 0 })
	maps.DeleteFunc(o.attempts, func(name string, _ *attempt) bool { return receivers.Index(name) < 0 })
	o.isDirty = o.isDirty || len(o.Deliveries) < before
	for _, to := range receivers {
		d, known := o.Deliveries[to.Name]
		if !known || (d.Cursor == math.MaxUint64) != (to.Format == alerts.Heartbeat) { // it is new, or of the other kind now
			delete(o.attempts, to.Name)
			o.Deliveries[to.Name], o.isDirty = alerts.Delivery{Cursor: o.firstCursor(&to)}, true
		}
		if a := o.attempts[to.Name]; a != nil && len(a.done) > 0 {
			o.record(&to, a, <-a.done)
			a.done, a.ended = nil, time.Now()
		}
	}
}

// firstCursor lets a new receiver hear of the open alerts.
func (o *outbox) firstCursor(to *alerts.Receiver) uint64 {
	if to.Format == alerts.Heartbeat {
		return math.MaxUint64
	}
	cursor := o.Last
	for _, a := range o.Alerts {
		if a.Change != alerts.Ended {
			cursor = min(cursor, a.Number-1)
		}
	}
	return cursor
}

func (o *outbox) record(to *alerts.Receiver, a *attempt, err error) {
	old := o.Deliveries[to.Name]
	d := old
	d.Tried = a.test
	if err != nil {
		d.Error = describe(to, err)
		if d.FailingSince.IsZero() {
			d.FailingSince = time.Now()
			o.Log.Warn("a receiver of alerts does not work; trying again", "receiver", to.Name, "err", d.Error)
		}
	} else {
		d.Cursor, d.Tested, d.Error, d.FailingSince = a.cursor, a.test, "", time.Time{}
	}
	if err == nil && a.isNews {
		d.Sent = append(recent(d.Sent), time.Now())
		o.Log.Info("sent an alert", "receiver", to.Name)
	}
	o.Deliveries[to.Name] = d
	// Neither a heartbeat nor each further failure is worth an entry in the log.
	o.isDirty = o.isDirty || d.Cursor != old.Cursor || d.Tried != old.Tried || (d.Error == "") != (old.Error == "")
}

func recent(sent []time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(sent), func(t time.Time) bool { return time.Since(t).Abs() > gapWindow })
}

// dispatch starts the attempts that are due. Each has a goroutine, so no receiver delays another.
func (o *outbox) dispatch(ctx context.Context, receivers alerts.Receivers, j *Judgement) {
	isWell := isWell(j, receivers)
	for _, to := range receivers {
		d := o.Deliveries[to.Name]
		m := o.messageFor(&to, &d)
		if !o.isDue(&to, &d, m, isWell) {
			continue
		}
		done := make(chan error, 1)
		a := &attempt{done: done, cursor: o.Last, test: to.Test, isNews: len(m.Alerts) > 0}
		if to.Format == alerts.Heartbeat {
			a.cursor = math.MaxUint64
		}
		o.attempts[to.Name] = a
		o.sending.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, sendTimeout)
			defer cancel()
			done <- o.Send(ctx, &to, m)
		})
	}
}

func (o *outbox) isDue(to *alerts.Receiver, d *alerts.Delivery, m *Message, isWell bool) bool {
	last, rested := o.attempts[to.Name], time.Duration(math.MaxInt64)
	if last != nil {
		rested = time.Since(last.ended)
	}
	switch {
	case last != nil && last.done != nil:
		return false
	case to.Test != d.Tried && to.Test != "":
		return true
	case to.Format == alerts.Heartbeat && !isWell:
		return false
	case d.Error != "" && time.Since(d.FailingSince) > retryLaterFrom:
		return rested >= retryLater
	case d.Error != "":
		return rested >= retryAfter
	case to.Format == alerts.Heartbeat:
		return rested >= to.Every
	}
	sent, limit := recent(d.Sent), gapMax
	if slices.ContainsFunc(m.Alerts, func(a alerts.Alert) bool { return isCritical(&a) }) {
		limit = gapMaxCritical
	}
	return len(m.Alerts) > 0 && (len(sent) == 0 || time.Since(sent[len(sent)-1]) >= min(gapMin<<min(len(sent), 16), limit))
}

// isWell reports whether files can be used, and whether people would hear of warnings.
// A heartbeat that fails does not count, or two of them would keep each other from being tried again.
func isWell(j *Judgement, receivers alerts.Receivers) bool {
	tellsPeople := func(name string) bool {
		i := receivers.Index(name)
		return i >= 0 && receivers[i].Format != alerts.Heartbeat
	}
	return !slices.ContainsFunc(j.Findings, func(f diagnosis.Finding) bool {
		return !f.Accepted && (f.Severity == diagnosis.Critical || f.Is(kind.ReceiverFails) && tellsPeople(f.Subject))
	})
}
