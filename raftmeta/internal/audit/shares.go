package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

const (
	queuedMax = 64 << 20 // bytes of the lines that wait
	// shareFactor is how many times the free part of the queue one user may take. So a user who is
	// alone gets three quarters, and the next one three quarters of the rest.
	shareFactor = 3
	namedMax    = 256 // users with a gap of their own; the others share one
)

// user is the author of a line. The zero value stands for operators.
type user struct {
	hasUID        bool
	uid           uint32
	account, host string
}

func (l *Line) user() user {
	u := user{account: l.Account, host: l.Host}
	if l.UID != nil {
		u.hasUID, u.uid = true, *l.UID
	}
	return u
}

// shares divides the queue among users, and remembers whose lines did not fit.
type shares struct {
	total   int          // bytes; the sum of held
	held    map[user]int // bytes, above 0
	dropped map[user]*dropped
}

// dropped describes the lines of one user that did not fit.
type dropped struct {
	user
	from, upTo uint64
	count      int
}

func newShares() shares { return shares{held: map[user]int{}, dropped: map[user]*dropped{}} }

func (s *shares) hasRoom(u user) bool { return s.held[u] < shareFactor*(queuedMax-s.total) }

// charge counts bytes for a user. A negative number releases them.
func (s *shares) charge(u user, bytes int) {
	s.total += bytes
	if s.held[u] += bytes; s.held[u] == 0 {
		delete(s.held, u)
	}
}

func (s *shares) drop(u user, index uint64) {
	if s.dropped[u] == nil && len(s.dropped) >= namedMax {
		u = user{}
	}
	if s.dropped[u] == nil {
		s.dropped[u] = &dropped{user: u, from: index}
	}
	s.dropped[u].upTo = index
	s.dropped[u].count++
}

// takeGaps returns a gap for each user who has lost lines since the last call.
func (s *shares) takeGaps() (gaps []Line) {
	byStart := func(a, b *dropped) int { return cmp.Compare(a.from, b.from) }
	for _, d := range slices.SortedFunc(maps.Values(s.dropped), byStart) {
		l := gapLine(d.from, d.upTo, fmt.Sprintf("%d lines could not be written in time", d.count))
		if l.Account, l.Host = d.account, d.host; d.hasUID {
			l.UID = &d.uid
		}
		gaps = append(gaps, l)
	}
	clear(s.dropped)
	return gaps
}
