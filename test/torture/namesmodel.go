package torture

import (
	"hash/maphash"
	"slices"

	"github.com/anishathalye/porcupine"
)

// version is what all names mean after an operation. touched has the bit 1<<dir for each directory
// that the operation has changed.
type version struct {
	names   tree
	touched uint8
	move    move // what the operation has done
}

// namesState is the state of all names: versions, as in contentState. The changes of a mount become
// durable in their order. When another mount sees a directory, all changes that led to its content
// become durable.
type namesState struct {
	versions []version
	isEnded  bool // the session of the fenced mount has ended, and there is only one version
	delivery
}

func (s namesState) now() tree { return s.versions[len(s.versions)-1].names }

// namesModel is the model of the names of a round.
type namesModel struct {
	lapse
	copies []Copy // the conflict names at the end
	// mayLeaveOut has the kinds of late changes that may meet a conflict which this history does
	// not show.
	mayLeaveOut []Kind
}

func (m namesModel) model() porcupine.Model {
	seed := maphash.MakeSeed()
	n := porcupine.NondeterministicModel{
		Init: func() []any { return []any{namesState{versions: []version{{}}}} },
		Step: func(state, input, _ any) (next []any) {
			r := input.(*Record)
			for _, s := range m.arrivals(state.(namesState), r) {
				next = append(next, m.step(s, r)...)
			}
			return next
		},
		Equal: func(a, b any) bool {
			x, y := a.(namesState), b.(namesState)
			return x.isEnded == y.isEnded && x.places == y.places && slices.Equal(x.backlog, y.backlog) &&
				slices.Equal(x.versions, y.versions)
		},
		Hash: func(state any) uint64 {
			s := state.(namesState)
			names := s.now()
			return maphash.Comparable(seed, [plainNames]node(names[:])) + uint64(len(s.versions)+len(s.backlog))
		},
	}
	return n.ToModel()
}

// touches returns the directories that an operation uses, as a bit mask.
func (r *Record) touches() uint8 {
	mask := uint8(1) << r.Name.Dir
	switch r.Kind {
	case Rename, NoReplace, Exchange:
		mask |= 1 << r.To.Dir
	case Link:
		mask = 1 << r.To.Dir
	case linked:
		mask = 0
	}
	return mask
}

// persist drops the versions that a crash can no longer bring back after the operation r. r makes
// the last change in its directories durable, and all earlier changes. If r creates a hard link, the
// same holds for the last change of the linked file's names.
func (s namesState) persist(r *Record) namesState {
	for i := len(s.versions) - 1; i > 0; i-- {
		if s.versions[i].touched&r.touches() != 0 || r.Kind == Link && s.changesNamesOf(i, int64(r.Ino)) {
			s.versions = append([]version{{names: s.versions[i].names}}, s.versions[i+1:]...)
			break
		}
	}
	return s
}

// changesNamesOf reports whether version i has added or removed a name of an inode.
func (s namesState) changesNamesOf(i int, id int64) bool {
	before, after := s.versions[i-1].names[:], s.versions[i].names[:]
	return !slices.EqualFunc(before, after, func(a, b node) bool { return (a.id == id) == (b.id == id) })
}

// step returns the possible states after r; none if r cannot have had its result.
func (m namesModel) step(s namesState, r *Record) []any {
	switch names := s.now(); {
	case r.Kind == fence:
		return m.endSession(s)
	case r.Kind == collected && !names.hasConflictNames(m.copies):
		return nil
	case r.Kind == touched && s.isEnded:
		names.markFile(names[r.Name.index()].key)
		return []any{ended(names, s.delivery)}
	case r.Kind == collected, r.Kind == touched:
		return []any{s}
	}
	if r.Mount != m.fenced || r.Kind == SyncDir && r.Errno == 0 {
		s = s.persist(r)
	}
	if !r.outcomeKnown() {
		worked := *r
		worked.Errno = 0
		return append([]any{s}, m.happens(s, &worked)...)
	}
	return m.happens(s, r)
}

// happens returns the possible states after r has taken effect.
func (m namesModel) happens(s namesState, r *Record) []any {
	var next []any
	current := s.now()
	for _, names := range outcomes(current, r) {
		switch {
		case names == current:
			next = append(next, s)
		case s.isEnded:
			names.markForeign(&current)
			next = append(next, ended(names, s.delivery))
		case slices.EqualFunc(names[:], current[:], func(a, b node) bool { return a.key == b.key }):
			next = append(next, s.learn(&names))
		case r.Mount == m.fenced:
			after := version{names, r.touches(), moveOf(r, &current, &names)}
			next = append(next, namesState{versions: append(slices.Clone(s.versions), after)})
		default:
			next = append(next, s.change(r, names))
		}
	}
	return next
}

// learn gives all versions the inode numbers that a tree has.
func (s namesState) learn(names *tree) namesState {
	s.versions = slices.Clone(s.versions)
	learn := func(n *node) {
		if i := names.find(n.key); n.id < 0 && i >= 0 {
			n.id = names[i].id
		}
	}
	for i := range s.versions {
		v := &s.versions[i]
		learn(&v.move.moved)
		for k := range v.names {
			learn(&v.names[k])
		}
	}
	return s
}

// change applies r, an operation of a mount that loses nothing, to each version. names is the last
// version after r. No change that may be lost has touched the directories that r uses, so r has the
// same effect on all versions.
func (s namesState) change(r *Record, names tree) namesState {
	versions := slices.Clone(s.versions)
	for i := range versions[:len(versions)-1] {
		if all := outcomes(versions[i].names, r); len(all) > 0 {
			versions[i].names = all[0]
		}
	}
	versions[len(versions)-1].names = names
	return namesState{versions: versions}
}

// outcomes returns what the names may mean after r.
func outcomes(t tree, r *Record) []tree {
	if r.Kind == Link {
		return t.link(r)
	}
	if next, ok := t.apply(r); ok {
		return []tree{next}
	}
	return nil
}
