package messenger

import (
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
)

const (
	// A finding must last until it is told. An election or a quick restart is no news.
	criticalAfter, otherAfter = 30 * time.Second, 2 * time.Minute
	// It must be gone for endAfter, and four times as long after each return, up to endAfterMax.
	endAfter, endAfterMax = time.Minute, 12 * time.Hour
	// rememberFor is how long an alert that has ended counts as returning. One that a receiver still lacks
	// stays as long as there is room.
	rememberFor = 24 * time.Hour

	// These keep the ledger within fs.DocumentBytesMax, even if JSON has to escape many bytes.
	alertsMax, alertsOfAKindMax, textMax = 64, 16, 320
)

type key struct{ name, subject string }

// keyOf returns what the JSON of the ledger can keep.
func keyOf(f *diagnosis.Finding) key { return key{f.Name, strings.ToValidUTF8(f.Subject, "?")} }

// sighting says when a finding was seen, apart from gaps that are too short to end it.
type sighting struct{ first, last time.Time }

// observe updates the alerts from a judgement.
func (o *outbox) observe(j *Judgement) {
	if j.At.Equal(o.observed) {
		return
	}
	o.observed, o.cluster = j.At, j.Cluster
	before, present := o.sightings, map[key]bool{}
	o.sightings = map[key]sighting{}
	for k, s := range before {
		if j.At.Sub(s.last) < otherAfter || o.openAlert(k) != nil {
			o.sightings[k] = s
		}
	}
	for _, f := range j.Findings {
		k := keyOf(&f)
		if !f.Accepted && !present[k] {
			present[k] = true
			o.note(&f, o.sight(k, j), j.At)
		}
	}
	for i := range o.Alerts {
		if a := &o.Alerts[i]; a.Change != alerts.Ended && !present[key{a.Name, a.Subject}] {
			o.noteAbsence(a, j)
		}
	}
	o.Alerts = slices.DeleteFunc(o.Alerts, func(a alerts.Alert) bool {
		isAccepted := func(f diagnosis.Finding) bool { return keyOf(&f) == key{a.Name, a.Subject} && f.Accepted }
		isOver := a.Change == alerts.Ended && j.At.Sub(a.Until) > rememberFor && o.isDelivered(&a)
		isOver = isOver || a.Change != alerts.Ended && slices.ContainsFunc(j.Findings, isAccepted)
		o.isDirty = o.isDirty || isOver
		return isOver
	})
}

// sight returns since when a finding is there. The history knows that for earlier leaders, too.
func (o *outbox) sight(k key, j *Judgement) time.Time {
	s, known := o.sightings[k]
	if !known {
		s.first = j.At
		if i := j.Standing.Find(fs.HistoryBegan, k.name, k.subject); i >= 0 && j.Standing[i].Time.Std().Before(j.At) {
			s.first = j.Standing[i].Time.Std()
		}
	}
	s.last = j.At
	o.sightings[k] = s
	return s.first
}

func (o *outbox) note(f *diagnosis.Finding, since, now time.Time) {
	k, delay := keyOf(f), otherAfter
	if f.Severity == diagnosis.Critical {
		delay = criticalAfter
	}
	a, change := o.openAlert(k), alerts.Worsened
	switch {
	case a != nil && !f.IsWorseThan(a.Gravity):
		return
	case a == nil && now.Sub(since) < delay:
		return
	case a == nil:
		if a, change = o.begin(k, since, f.Severity), alerts.Began; a == nil {
			return
		}
	}
	o.change(a, change)
	a.Cause, a.Remedy, a.Gravity = shorten(f.Cause, textMax), shorten(f.Remedy, 2*textMax), f.Gravity()
}

// begin returns nil if there is no room for another alert. A critical one displaces any other.
func (o *outbox) begin(k key, since time.Time, severity diagnosis.Severity) *alerts.Alert {
	returns, ofAKind := 0, 0
	for _, a := range o.Alerts {
		if a.Name == k.name && a.Change != alerts.Ended {
			ofAKind++
		}
	}
	i := slices.IndexFunc(o.Alerts, func(a alerts.Alert) bool { return key{a.Name, a.Subject} == k })
	switch {
	case ofAKind >= alertsOfAKindMax:
		return nil
	case i >= 0:
		returns = o.Alerts[i].Returns + 1
	case len(o.Alerts) < alertsMax:
		i, o.Alerts = len(o.Alerts), append(o.Alerts, alerts.Alert{})
	default:
		i = slices.IndexFunc(o.Alerts, func(a alerts.Alert) bool { return a.Change == alerts.Ended })
	}
	if i < 0 && severity == diagnosis.Critical {
		i = slices.IndexFunc(o.Alerts, func(a alerts.Alert) bool { return !isCritical(&a) })
	}
	if i < 0 {
		return nil
	}
	o.Alerts[i] = alerts.Alert{Name: k.name, Subject: k.subject, Since: since, Returns: returns}
	return &o.Alerts[i]
}

func (o *outbox) noteAbsence(a *alerts.Alert, j *Judgement) {
	k := key{a.Name, a.Subject}
	s, known := o.sightings[k]
	if !known || j.MayLast(a.Name, a.Subject) {
		o.sightings[k] = sighting{a.Since, j.At}
		return
	}
	if j.At.Sub(s.last) >= min(endAfter<<(2*min(a.Returns, 8)), endAfterMax) {
		o.change(a, alerts.Ended)
		a.Until = s.last
		delete(o.sightings, k)
	}
}

func (o *outbox) change(a *alerts.Alert, c alerts.Change) {
	o.Last++
	a.Change, a.Number, o.isDirty = c, o.Last, true
}

func (o *outbox) openAlert(k key) *alerts.Alert {
	for i := range o.Alerts {
		if a := &o.Alerts[i]; a.Change != alerts.Ended && (key{a.Name, a.Subject}) == k {
			return a
		}
	}
	return nil
}

func (o *outbox) isDelivered(a *alerts.Alert) bool {
	for _, d := range o.Deliveries {
		if d.Cursor < a.Number {
			return false
		}
	}
	return true
}

func isCritical(a *alerts.Alert) bool {
	return a.Change != alerts.Ended && a.Severity == string(diagnosis.Critical)
}

// shorten cuts a text to a number of bytes, and to valid UTF-8.
func shorten(text string, limit int) string {
	if len(text) > limit {
		return strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return strings.ToValidUTF8(text, "?")
}
