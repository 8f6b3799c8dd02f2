// Package model is the oracle of the simulation: a plain tree in memory. It imports nothing of the
// product.
//
// A History collects calls with their results. Check then looks for an order of the calls in which
// the plain tree gives the same results (linearizability). It does so for each file and for the
// names separately. A change may vanish only if it was not synced, no other mount has seen it, and
// its mount has reported a loss.
package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

type (
	// Ino identifies a file or directory.
	Ino uint64
	// Mount numbers the mounts from 1. Mount 0 is an observer of the committed state.
	Mount uint8
	// Moment counts the events of a run, from 1.
	Moment int
)

// Root is the root directory.
const Root Ino = 1

// Span is a period of a run, with both ends.
type Span struct{ Begin, End Moment }

// Overlaps reports whether two spans have a moment in common.
func (s Span) Overlaps(o Span) bool { return s.Begin <= o.End && o.Begin <= s.End }

// Call is one call of a program. Its fields may change until Check.
type Call struct {
	Span
	ID        int
	Mount     Mount
	Refusal   Errors // the call has failed with this error, and so must have changed nothing
	Unknown   bool   // the call has failed in a way that leaves its outcome open
	Committed Moment // when the log first applied an operation of the call; 0: never
	IsVoid    bool   // the log has applied it without a change, as a rename of a file onto itself
	// Delivered is Committed for a call whose session has ended before. Other mounts have not seen
	// its names until then.
	Delivered Moment
	// MayBeNeedless says that the call has changed no name, or that others may have made the same
	// change before it could be delivered.
	MayBeNeedless bool
}

// OK reports whether the call has succeeded.
func (c *Call) OK() bool { return c.Refusal == 0 && !c.Unknown }

// arrival returns when the log has applied the call, in time or late, or 0.
func (c *Call) arrival() Moment { return cmp.Or(c.Committed, c.Delivered) }

// effective returns the span in which the call may take effect.
func (c *Call) effective() Span {
	if c.Unknown {
		return Span{c.Begin, max(c.End, c.Committed)}
	}
	return c.Span
}

// Loss says that a mount has reported lost changes of an inode. The span reaches from its
// cause to the report.
type Loss struct {
	Span
	Mount Mount
	Ino   Ino
}

// History is what the programs of one run have done and seen.
type History struct {
	Kinds  map[Ino]Kind
	Stored map[Ino]bool // the inodes whose creation was committed
	Losses []Loss
	// Hidden has the times in which a suspended mount has kept changes of an inode that others
	// could not see.
	Hidden []Loss
	// Late is Hidden for the time from the end of a session until its work is delivered. It hides
	// no names.
	Late []Loss
	// Causes has the moments at which a mount has crashed, lost a session, or had a flush refused.
	Causes map[Mount][]Moment
	// Rest is the moment from which no mount may show a lost name any more.
	Rest Moment

	names []nameEvent
	files map[Ino][]fileEvent
	syncs []syncCall

	touches   map[Ino][]touch
	sightings map[Ino][]sighting
}

// New returns the history of an empty root directory.
func New() *History {
	return &History{Kinds: map[Ino]Kind{Root: Directory}, Stored: map[Ino]bool{Root: true},
		Causes: map[Mount][]Moment{}, files: map[Ino][]fileEvent{}, touches: map[Ino][]touch{}, sightings: map[Ino][]sighting{}}
}

// Check returns the first violation. Its text begins with the name of the check.
func (h *History) Check() error {
	if err := h.checkJournals(); err != nil {
		return err
	}
	if err := unexplained(Tree{kinds: h.Kinds}, h.nameEvents()); err != nil {
		return fmt.Errorf("names: %w", err)
	}
	for _, ino := range slices.Sorted(maps.Keys(h.files)) {
		if err := unexplained(newFile(), h.fileEvents(ino)); err != nil {
			return fmt.Errorf("content: inode %d: %w", ino, err)
		}
	}
	return h.checkTimes()
}

// CauseAfter returns the first possible cause of a loss on a mount after a moment.
func (h *History) CauseAfter(m Mount, after Moment) (at Moment, ok bool) {
	causes := h.Causes[m]
	if i, _ := slices.BinarySearch(causes, after); i < len(causes) {
		return causes[i], true
	}
	return 0, false
}

// mayMiss reports whether a call may have seen an inode without the changes of a suspended mount. 0
// is any inode.
func (h *History) mayMiss(c *Call, ino Ino) bool {
	return slices.ContainsFunc(h.Hidden, func(l Loss) bool {
		return l.Mount != c.Mount && l.Overlaps(c.Span) &&
			(ino == 0 || ino == l.Ino)
	})
}

// mayMissChanges is mayMiss for the content and the attributes of an inode.
func (h *History) mayMissChanges(c *Call, ino Ino) bool {
	return h.mayMiss(c, ino) ||
		slices.ContainsFunc(h.Late, func(l Loss) bool { return l.Ino == ino && l.Mount != c.Mount && l.Overlaps(c.Span) })
}

// isLostBesideHidden reports whether a call has changed an inode beside the work of a suspended
// mount, and its own mount has lost that change before the other one resumed. Nothing of it may stay.
func (h *History) isLostBesideHidden(c *Call, ino Ino) bool { return h.isLostBeside(h.Hidden, c, ino) }

func (h *History) isLostBeside(work []Loss, c *Call, ino Ino) bool {
	return slices.ContainsFunc(work, func(hidden Loss) bool {
		return hidden.Ino == ino && hidden.Mount != c.Mount && hidden.Overlaps(c.Span) &&
			slices.ContainsFunc(h.Losses, func(l Loss) bool {
				return l.Ino == ino && l.Mount == c.Mount && l.End > c.Begin && l.Overlaps(hidden.Span)
			})
	})
}
