package consensus

import (
	"fmt"
	"sync/atomic"
	"time"

	"dfs/fs"
)

// A leader that cannot commit stops sending, so that the others elect a new leader as if it had died.
// Afterwards it leaves elections to them. See DESIGN.md, "A leader that cannot commit".

const (
	// reluctanceLength is how long a node avoids the leadership after it has given way.
	reluctanceLength = 10 * time.Minute
	// reluctantTimeouts is how long such a node lets the others try to elect a leader, in units of
	// Timings.Heartbeat. It allows for two rounds on a busy machine. Then the node stands, because it
	// may have entries that the others lack.
	reluctantTimeouts = 4 * timeoutMax
)

var errGaveWay = fmt.Errorf("this node could not commit as the leader, and has given way: %w", fs.ErrUnavailable)

// reluctance records when this node has last given way.
type reluctance struct{ last atomic.Pointer[resignation] }

type resignation struct {
	term uint64
	at   time.Time
}

// silences reports whether this node must not send the messages of a leader in a term.
func (r *reluctance) silences(term uint64) bool {
	last := r.last.Load()
	return last != nil && last.term == term
}

// lasts reports whether this node still avoids the leadership.
func (r *reluctance) lasts() bool {
	last := r.last.Load()
	return last != nil && time.Since(last.at) < reluctanceLength
}

// GiveWay ends a term that this node leads, without the help of Raft's main goroutine or of a successor:
// the node sends no more messages in this term. For ten minutes it then refuses hand-overs, and stands
// for election only if the others elect nobody.
func (a *Adapter) GiveWay(term uint64) {
	a.voter.reluctance.last.Store(&resignation{term, time.Now()})
}

// IsReluctant reports whether this node avoids the leadership, because it has given way recently.
func (a *Adapter) IsReluctant() bool { return a.voter.reluctance.lasts() }

// leavesElectionToOthers reports whether this node must not ask for pre-votes now. Raft's time of the
// last contact with a leader includes the end of this node's own term.
func (a *Adapter) leavesElectionToOthers() bool {
	r := a.cfg.Raft()
	return r != nil && a.IsReluctant() && time.Since(a.heardLeader(r)) < reluctantTimeouts*a.cfg.Timings.Heartbeat
}
