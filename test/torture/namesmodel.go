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
}

// namesState is the state of all names: versions, as in contentState. The changes of a mount become
// durable in their order. When another mount sees a directory, all changes that led to its content
// become durable.
type namesState []version

// namesModel is the model of the names of a round. fenced is the mount whose session ends, so that
// its unsynced changes may be lost; -1: none.
type namesModel struct{ fenced int }

func (m namesModel) model() porcupine.Model {
	seed := maphash.MakeSeed()
	n := porcupine.NondeterministicModel{
		Init: func() []any { return []any{namesState{{}}} },
		Step: func(state, input, _ any) []any { return m.step(state.(namesState), input.(*Record)) },
		Equal: func(a, b any) bool {
			return slices.Equal(a.(namesState), b.(namesState))
		},
		Hash: func(s any) uint64 {
			versions := s.(namesState)
			return maphash.Comparable(seed, versions[len(versions)-1]) + uint64(len(versions))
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
	for i := len(s) - 1; i > 0; i-- {
		if s[i].touched&r.touches() != 0 || r.Kind == Link && s.changesNamesOf(i, int64(r.Ino)) {
			s = s[i:]
			break
		}
	}
	if s[0].touched == 0 {
		return s
	}
	s = slices.Clone(s)
	s[0].touched = 0
	return s
}

// changesNamesOf reports whether version i has added or removed a name of an inode.
func (s namesState) changesNamesOf(i int, id int64) bool {
	return !slices.EqualFunc(s[i-1].names[:], s[i].names[:], func(a, b node) bool { return (a.id == id) == (b.id == id) })
}

// step returns the possible states after r; none if r cannot have had its result.
func (m namesModel) step(s namesState, r *Record) []any {
	if r.Kind == fence {
		var left []any
		for _, one := range s {
			left = append(left, namesState{{names: one.names}})
		}
		return left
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
	current := s[len(s)-1].names
	for _, names := range outcomes(current, r) {
		switch {
		case names == current:
			next = append(next, s)
		case r.Mount == m.fenced && r.Op.changes():
			next = append(next, append(slices.Clone(s), version{names, r.touches()}))
		default:
			next = append(next, s.change(r, names))
		}
	}
	return next
}

// change applies r, an operation of a mount that loses nothing, to each version. names is the last
// version after r. No change that may be lost has touched the directories that r uses, so r has the
// same effect on all versions.
func (s namesState) change(r *Record, names tree) namesState {
	s = slices.Clone(s)
	for i := range s[:len(s)-1] {
		if all := outcomes(s[i].names, r); len(all) > 0 {
			s[i].names = all[0]
		}
	}
	s[len(s)-1].names = names
	return s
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
