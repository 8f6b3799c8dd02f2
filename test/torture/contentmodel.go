package torture

import (
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
)

// content is the content of a file: each slot has a value, or zero.
type content struct {
	size   int64
	values string // four bytes per slot, without zeros at the end
}

func (c content) at(slot int) uint32 {
	if len(c.values) < 4*(slot+1) {
		return 0
	}
	return binary.LittleEndian.Uint32([]byte(c.values[4*slot : 4*slot+4]))
}

// with returns c after a value was written to a slot.
func (c content) with(slot int, value uint32, l layout) content {
	b := []byte(c.values)
	for len(b) < 4*(slot+1) {
		b = append(b, 0)
	}
	binary.LittleEndian.PutUint32(b[4*slot:], value)
	return content{max(c.size, l.end(slot)), string(b)}
}

// cut returns c truncated at a slot.
func (c content) cut(slot int, l layout) content {
	values := c.values[:min(len(c.values), 4*slot)]
	for strings.HasSuffix(values, "\x00\x00\x00\x00") && len(values)%4 == 0 {
		values = values[:len(values)-4]
	}
	return content{l.offset(slot), values}
}

// contentState is the state of a file, as a list of versions. The last version is the current
// content. The first one is durable. If the session of the fenced mount ends, any of the versions
// may remain.
type contentState []content

// contentModel is the model of a file. fenced is the mount whose session ends, so that its unsynced
// changes may be lost; -1: none.
type contentModel struct {
	layout layout
	fenced int
	// read has the slot of each value that somebody has read. It spares the checker the orders of
	// concurrent changes that nobody could tell apart, and those that a later read will refute.
	read map[uint32]int
}

// unread stands in the model for all values that nobody has read.
const unread = math.MaxUint32

func newContentModel(file, fenced int, records []*Record) contentModel {
	m := contentModel{layouts[file], fenced, map[uint32]int{}}
	for _, r := range records {
		first := r.Slot
		if r.Kind == Count {
			first = m.layout.slotFrom(max(0, r.Size)) - 1
		}
		for i, value := range r.Values {
			m.read[value] = first + i
		}
	}
	return m
}

// unseen implements history.unseen.
func (m contentModel) unseen(r *Record) bool {
	if r.outcomeKnown() || !r.Op.changes() {
		return false
	}
	for i := range 1 + r.More {
		if _, ok := m.read[r.Value+uint32(i)]; ok && r.Kind != Truncate {
			return false
		}
	}
	return true
}

func (m contentModel) model() porcupine.Model {
	seed := maphash.MakeSeed()
	n := porcupine.NondeterministicModel{
		Init: func() []any { return []any{fileState{versions: contentState{{}}}} },
		Step: func(state, input, _ any) []any {
			var next []any
			for _, s := range m.stepFile(state.(fileState), input.(*Record)) {
				next = append(next, s)
			}
			return next
		},
		Equal: func(a, b any) bool {
			x, y := a.(fileState), b.(fileState)
			return slices.Equal(x.versions, y.versions) && slices.Equal(x.scans, y.scans)
		},
		Hash: func(state any) uint64 {
			s := state.(fileState).versions
			return maphash.String(seed, s.now().values) + uint64(s.now().size) + uint64(len(s))<<32
		},
	}
	return n.ToModel()
}

func (s contentState) now() content { return s[len(s)-1] }

// persist returns s after all changes have become durable.
func (s contentState) persist() contentState { return s[len(s)-1:] }

// step returns the possible states after r; none if r cannot have had its result.
func (m contentModel) step(s contentState, r *Record) []contentState {
	if r.Kind == fence {
		var left []contentState
		for i := range s {
			left = append(left, s[i:i+1])
		}
		return left
	}
	if r.Mount != m.fenced {
		s = s.persist()
	}
	if r.Op.changes() {
		return m.change(s, r)
	}
	if !m.matches(s.now(), r) {
		return nil
	}
	if r.Kind == Sync {
		s = s.persist()
	}
	return []contentState{s}
}

// change returns the state after a change. If the change has failed, it may never take effect. The
// checker then places it after all other operations.
func (m contentModel) change(s contentState, r *Record) []contentState {
	next, ok := m.apply(s.now(), r)
	if !ok {
		if r.Errno != 0 {
			return []contentState{s}
		}
		return nil
	}
	after := contentState{next}
	if r.Mount == m.fenced && (!r.Op.Sync || r.Errno != 0) {
		after = append(slices.Clone(s), next)
	}
	return []contentState{after}
}

// apply returns the content after a change. It returns false if the change cannot have happened to c.
func (m contentModel) apply(c content, r *Record) (content, bool) {
	first := m.layout.slotFrom(c.size)
	switch r.Kind {
	case Truncate:
		return c.cut(r.Slot, m.layout), true
	case Write:
		first = r.Slot
	case Count: // the lock makes its read and its write one step
		if c.size != r.Size || first > 0 && !slices.Equal(r.Values, []uint32{c.at(first - 1)}) {
			return c, false
		}
	}
	for i := range 1 + r.More {
		value := r.Value + uint32(i)
		if slot, ok := m.read[value]; !ok {
			value = unread
		} else if slot != first+i {
			return c, false
		}
		c = c.with(first+i, value, m.layout)
	}
	return c, true
}

// matches reports whether r has returned what c contains.
func (m contentModel) matches(c content, r *Record) bool {
	at := m.layout.offset(r.Slot)
	switch r.Kind {
	case Read:
		if len(r.Values) == 0 {
			return c.size <= at
		}
		return c.size > at && c.at(r.Slot) == r.Values[0]
	case ReadMap:
		return m.mapped(c, r, at)
	case Size:
		return c.size == r.Size
	case ReadAll:
		return c.size == r.Size && m.holds(c, r.Values)
	}
	return true
}

// mapped checks a read through a shared mapping. The mapping consists of whole pages, and the bytes
// after the end of the file are zero.
func (m contentModel) mapped(c content, r *Record, at int64) bool {
	switch {
	case r.Values[0] == 0:
		return c.at(r.Slot) == 0
	}
	return c.size > at && c.at(r.Slot) == r.Values[0]
}

// holds reports whether the slots of c have these values, and all further slots are zero.
func (m contentModel) holds(c content, values []uint32) bool {
	for i, v := range values {
		if c.at(i) != v {
			return false
		}
	}
	return len(c.values) <= 4*len(values)
}
