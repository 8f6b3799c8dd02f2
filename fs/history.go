package fs

import (
	"slices"
	"time"
)

// HistoryKind says what a HistoryEntry records.
type HistoryKind string

// The kinds of entries. They are stored.
const (
	HistoryBegan      HistoryKind = "began"      // a finding
	HistoryEnded      HistoryKind = "ended"      // a finding, and with it its acceptance
	HistoryAccepted   HistoryKind = "accepted"   // an operator has accepted a finding, or announced maintenance
	HistoryUnaccepted HistoryKind = "unaccepted" // an operator has taken that back
	HistoryChange     HistoryKind = "change"     // of the leader, or of a node
	HistoryRemoved    HistoryKind = "removed"    // the cluster has removed a snapshot or deleted files before their time
	HistoryAct        HistoryKind = "act"        // any other act of an operator
)

// The names of entries on which the cluster acts. Their subject is a node.
const (
	NameNodeDown    = "node-down"
	NameNodeStarted = "node-started"
	NameMaintenance = "maintenance"
)

const (
	// HistoryMax is how many entries the history keeps.
	HistoryMax = 8000
	// HistoryBatchMax bounds the entries that one call adds.
	HistoryBatchMax = 64
	// FailuresWindow is for how long the failures of a node add up.
	FailuresWindow = time.Hour
)

// HistoryEntry is one line of "dfs events". Its JSON form is public.
type HistoryEntry struct {
	Time    Time
	Kind    HistoryKind
	Name    string // of the finding, change or act
	Subject string // a node, "node:disk", or the like; empty: the whole cluster
	Text    string
	Until   Time `json:",omitempty"` // the end of an acceptance; 0: for as long as the finding lasts
	// Seen is the finding that an acceptance covers. It is zero below feature level 18.
	Seen Gravity `json:",omitzero"`
}

// Gravity says how bad a finding is at one moment.
type Gravity struct {
	Severity string
	Variant  string `json:",omitempty"` // tells the causes apart that share a name and a subject
	Size     uint64 `json:",omitempty"` // in the unit of its kind, such as damaged copies
}

// Standing is the part of the history that still matters: open findings, acceptances, and the starts and
// outages of nodes in the last FailuresWindow. An outage that is over has the kind HistoryEnded, and lasts
// from Time to Until.
type Standing []HistoryEntry

// Find returns the index of an entry, or -1.
func (s Standing) Find(kind HistoryKind, name, subject string) int {
	return slices.IndexFunc(s, func(e HistoryEntry) bool { return e.Kind == kind && e.Name == name && e.Subject == subject })
}

// Accepts reports whether an acceptance holds.
func (s Standing) Accepts(name, subject string, now Time) bool {
	i := s.Find(HistoryAccepted, name, subject)
	return i >= 0 && (s[i].Until == 0 || now < s[i].Until)
}

// Downtime returns how long the present outage of a node has lasted, plus its earlier outages within the
// last FailuresWindow.
func (s Standing) Downtime(node NodeID, now Time) (total time.Duration) {
	for _, e := range s {
		switch {
		case e.Name != NameNodeDown || e.Subject != string(node):
		case e.Kind == HistoryBegan:
			total += time.Duration(max(now-e.Time, 0))
		case e.Kind == HistoryEnded:
			total += time.Duration(max(e.Until-max(e.Time, now-Time(FailuresWindow)), 0))
		}
	}
	return total
}
