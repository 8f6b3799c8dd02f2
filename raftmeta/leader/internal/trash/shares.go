package trash

import (
	"cmp"
	"time"

	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const (
	// queueMax is how many names of each owner a count remembers.
	queueMax = 16 * batch
	// A count is used for this many times as long as it took, and at least for sharesAgeMin.
	sharesAgeFactor = 10
	sharesAgeMin    = time.Second
)

// shares is a count of what each owner has in the trash. The leader makes it in steps, and only
// when it must purge early. It then takes from the owner who has the most.
type shares struct {
	owners  map[uint32]*share
	scanned state.TrashedName
	began   time.Time
	until   time.Time // zero while the count is incomplete
}

type share struct {
	names, bytes uint64
	queue        []keptName // those that expire first
}

type keptName struct {
	command.TrashedName
	bytes uint64
}

// update counts the next names, and reports whether the count is complete.
func (s *shares) update(v state.View) (complete bool, err error) {
	if s.owners == nil || !s.until.IsZero() && time.Now().After(s.until) {
		*s = shares{owners: map[uint32]*share{}, began: time.Now()}
	}
	names, err := v.TrashedNames(s.scanned, queueMax)
	for i := 0; err == nil && i < len(names); i++ {
		err = s.add(v, names[i])
	}
	if err != nil || len(names) == queueMax {
		return false, err
	}
	if s.until.IsZero() {
		s.until = time.Now().Add(max(sharesAgeMin, sharesAgeFactor*time.Since(s.began)))
	}
	return true, nil
}

func (s *shares) add(v state.View, n state.TrashedName) error {
	uid, bytes, err := v.KeptFile(n.TrashedName)
	if err != nil {
		return err
	}
	o := cmp.Or(s.owners[uid], new(share))
	s.owners[uid], s.scanned = o, n
	if o.names, o.bytes = o.names+1, o.bytes+bytes; len(o.queue) < queueMax {
		o.queue = append(o.queue, keptName{n.TrashedName, bytes})
	}
	return nil
}

func byNames(a, b *share) int { return cmp.Compare(a.names, b.names) }
func byBytes(a, b *share) int { return cmp.Compare(a.bytes, b.bytes) }

// take removes the next name of the largest share. If the count has no more names of it, it is made
// anew.
func (s *shares) take(compare func(a, b *share) int) (_ command.TrashedName, ok bool) {
	most := new(share)
	for _, o := range s.owners {
		if cmp.Or(compare(o, most), byNames(o, most)) > 0 {
			most = o
		}
	}
	if len(most.queue) == 0 {
		*s = shares{}
		return command.TrashedName{}, false
	}
	n := most.queue[0]
	most.names, most.bytes, most.queue = most.names-1, most.bytes-n.bytes, most.queue[1:]
	return n.TrashedName, true
}
