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

// shares is a count of what each owner has in the trash. It takes the place of owners while the trash
// has names from below feature level 16. The leader makes it in steps, and only when it must purge early.
type shares struct {
	by      measure
	owners  map[uint32]*share
	scanned state.TrashedName
	began   time.Time
	until   time.Time // zero while the count is incomplete
}

// measure says what a purge has to free.
type measure int

const (
	byNames   measure = iota
	byBytes           // names whose purge frees no data stay
	onWitness         // names whose purge frees no data on a witness stay
)

func (by measure) test(v state.View) (func(command.TrashedName) (bool, error), error) {
	if by == onWitness {
		return state.WitnessPurgeTest(v)
	}
	return state.PurgeTest(v)
}

// helps reports whether the purge of a name that keeps so many bytes frees anything.
func (by measure) helps(n command.TrashedName, bytes uint64, frees func(command.TrashedName) (bool, error)) (bool, error) {
	if by == byNames || bytes == 0 {
		return by == byNames, nil
	}
	return frees(n)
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
func (s *shares) update(v state.View, by measure) (complete bool, err error) {
	if s.owners == nil || s.by != by || !s.until.IsZero() && time.Now().After(s.until) {
		*s = shares{by: by, owners: map[uint32]*share{}, began: time.Now()}
	}
	frees, err := by.test(v)
	if err != nil {
		return false, err
	}
	names, err := v.TrashedNames(s.scanned, queueMax)
	for i := 0; err == nil && i < len(names); i++ {
		err = s.add(v, names[i], frees)
	}
	if err != nil || len(names) == queueMax {
		return false, err
	}
	if s.until.IsZero() {
		s.until = time.Now().Add(max(sharesAgeMin, sharesAgeFactor*time.Since(s.began)))
	}
	return true, nil
}

func (s *shares) add(v state.View, n state.TrashedName, frees func(command.TrashedName) (bool, error)) error {
	uid, bytes, err := v.KeptFile(n.TrashedName)
	if err != nil {
		return err
	}
	helps, err := s.by.helps(n.TrashedName, bytes, frees)
	if err != nil {
		return err
	}
	if s.scanned = n; !helps {
		return nil
	}
	o := cmp.Or(s.owners[uid], new(share))
	s.owners[uid] = o
	if o.names, o.bytes = o.names+1, o.bytes+bytes; len(o.queue) < queueMax {
		o.queue = append(o.queue, keptName{n.TrashedName, bytes})
	}
	return nil
}

// choose adds names to r until needsMore returns false. It returns false if no purge would help.
func (s *shares) choose(v state.View, by measure, r *round, needsMore func(*round) bool) (bool, error) {
	if complete, err := s.update(v, by); !complete {
		return true, err
	}
	mayHelp := len(s.owners) > 0
	for len(r.Purge) < batch && needsMore(r) {
		name, ok := s.take()
		if !ok {
			break
		}
		bytes, err := v.KeptBytes(name)
		if err != nil {
			return false, err
		}
		r.Purge, r.bytes = append(r.Purge, name), r.bytes+bytes
	}
	return mayHelp, nil
}

func (s *shares) isLarger(a, b *share) bool {
	if s.by == byBytes && a.bytes != b.bytes {
		return a.bytes > b.bytes
	}
	return a.names > b.names
}

// take removes the next name of the largest share. If the count has no more names of it, it is made
// anew.
func (s *shares) take() (_ command.TrashedName, ok bool) {
	most, owner := new(share), uint32(0)
	for uid, o := range s.owners {
		if s.isLarger(o, most) {
			most, owner = o, uid
		}
	}
	if len(most.queue) == 0 {
		if most.names > 0 {
			*s = shares{}
		}
		return command.TrashedName{}, false
	}
	n := most.queue[0]
	most.names, most.bytes, most.queue = most.names-1, most.bytes-n.bytes, most.queue[1:]
	if most.names == 0 {
		delete(s.owners, owner)
	}
	return n.TrashedName, true
}
