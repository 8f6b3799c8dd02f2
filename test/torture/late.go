package torture

import (
	"math"
	"syscall"
)

// lapse tells the models what becomes of unsynced work when the session of a mount ends.
type lapse struct {
	fenced int  // that mount; -1: none
	isLate bool // its work arrives late. Otherwise it is lost
	// The session ends between from and to. Late work arrives between back and delivered.
	from, to, back, delivered int64
}

func (round *Round) lapse() lapse {
	f := round.Fault
	if f.Resumed {
		return lapse{fenced: -1}
	}
	l := lapse{fenced: f.Ends, isLate: f.Late, from: f.From, to: f.To, back: f.Back, delivered: math.MaxInt64}
	for i := range round.Records {
		// A Link or an operation on a tree has no Errno if its first call fails.
		if r := &round.Records[i]; r.Mount == f.Ends && r.Call > f.To && r.Errno == 0 && r.Kind != Link && !r.onTree() {
			l.delivered = min(l.delivered, r.Return)
		}
	}
	return l
}

// mayArriveBefore reports whether late work can arrive before r takes effect.
func (l lapse) mayArriveBefore(r *Record) bool { return r.Return > l.back }

// arrivesBefore reports whether all late work arrives before r, if r takes effect after the end of
// the session. The mount serves no call until it has delivered that work.
func (l lapse) arrivesBefore(r *Record) bool {
	isServed := r.Mount == l.fenced && r.Errno != syscall.ESTALE && r.Kind != scanBegin && r.Kind != scanEnd
	return isServed || r.Call > l.delivered
}

// mayConflict reports whether r is a change by another mount that late work may meet.
func (l lapse) mayConflict(r *Record) bool {
	return l.isLate && r.Mount != l.fenced && r.changes() && r.Errno == 0 && r.Return > l.from && r.Call < l.delivered
}
