package messenger

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

const (
	subjectMax = 160
	// toldMax is how many alerts the text of one message spells out.
	toldMax = 20
)

// Message is what one receiver gets at once.
type Message struct {
	Cluster string
	Node    fs.NodeID // that sends it
	IsTest  bool
	Alerts  []alerts.Alert // that have changed, the worst first
	Open    int            // further ones that still hold
}

func (o *outbox) messageFor(to *alerts.Receiver, d *alerts.Delivery) *Message {
	m := &Message{Cluster: o.cluster, Node: o.Node, IsTest: to.Test != "" && to.Test != d.Tested}
	for _, a := range o.Alerts {
		if a.Number > d.Cursor {
			m.Alerts = append(m.Alerts, a)
		} else if a.Change != alerts.Ended {
			m.Open++
		}
	}
	slices.SortStableFunc(m.Alerts, func(a, b alerts.Alert) int {
		if (a.Change == alerts.Ended) != (b.Change == alerts.Ended) {
			return a.Until.Compare(b.Until)
		}
		return diagnosis.Severity(a.Severity).Compare(diagnosis.Severity(b.Severity))
	})
	return m
}

func (m *Message) isCritical() bool { return len(m.Alerts) > 0 && isCritical(&m.Alerts[0]) }

// Subject returns one line without control characters.
func (m *Message) Subject() string {
	what := "test message"
	if len(m.Alerts) > 0 {
		what = shorten(headline(&m.Alerts[0]), subjectMax)
	}
	if more := len(m.Alerts) - 1; more > 0 {
		what += fmt.Sprintf(" (and %d more)", more)
	}
	return fmt.Sprintf("dfs %.8s: %s", m.Cluster, what)
}

func headline(a *alerts.Alert) string {
	label := a.Severity
	switch a.Change {
	case alerts.Ended:
		label = "over"
	case alerts.Worsened:
		label += ", worse"
	}
	return label + ": " + oneLine(a.Cause)
}

// oneLine keeps a name with line breaks from looking like further lines of the message.
func oneLine(text string) string { return printable.Line(strings.ReplaceAll(text, "\n", " ")) }

// Text returns the body as plain text.
func (m *Message) Text() string {
	var b strings.Builder
	if m.IsTest {
		b.WriteString("This is a test. Alerts of this cluster reach you.\n\n")
	}
	at := func(t time.Time) string { return t.UTC().Format(time.DateTime + " MST") }
	for _, a := range m.Alerts[:min(len(m.Alerts), toldMax)] {
		if a.Change == alerts.Ended {
			fmt.Fprintf(&b, "%s\n  from %s until %s\n\n", headline(&a), at(a.Since), at(a.Until))
		} else {
			fmt.Fprintf(&b, "%s\n  since %s\n  What to do: %s\n\n", headline(&a), at(a.Since), oneLine(a.Remedy))
		}
	}
	if more := len(m.Alerts) - toldMax; more > 0 {
		fmt.Fprintf(&b, "Further changes: %d.\n", more)
	}
	if m.Open > 0 {
		fmt.Fprintf(&b, "Earlier alerts that still hold: %d.\n", m.Open)
	}
	fmt.Fprintf(&b, "Sent by node %s of cluster %s. \"dfs doctor\" shows all findings.\n", m.Node, m.Cluster)
	return b.String()
}
