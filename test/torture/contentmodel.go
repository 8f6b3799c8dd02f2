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

// contentState is the state of a file, as a list of versions. The first one is durable. The others
// are the unsynced changes of the fenced mount.
type contentState struct {
	versions []revision
	// isEnded says that the session of that mount has ended. Before, everybody sees the last
	// version. Now the other mounts see the first, and the rest has yet to arrive.
	isEnded bool
}

// revision is a version of a file, with the change that has made it.
type revision struct {
	content
	first, end int   // the slots that the change has written
	syncedAt   int64 // when the fsync of the change has returned; 0: it has none
}

// contentModel is the model of a file.
type contentModel struct {
	lapse
	layout layout
	// read has the slot of each value that somebody has read. It spares the checker the orders of
	// concurrent changes that nobody could tell apart, and those that a later read will refute.
	read map[uint32]int

	copies    []Copy // in which late changes may end
	isGuarded bool   // they may end there although nobody else has changed the file, because of a lock
	isOrphan  bool   // they may be dropped, because their mount may have known that the file is removed
}

// unread stands in the model for all values that nobody has read.
const unread = math.MaxUint32

func newContentModel(file int, l lapse, records []*Record, copies []Copy) contentModel {
	m := contentModel{lapse: l, layout: layouts[file], read: map[uint32]int{}, copies: copies}
	for _, c := range copies {
		for slot, value := range c.Values {
			m.read[value] = slot
		}
	}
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
		Init: func() []any { return []any{fileState{contentState: contentState{versions: []revision{{}}}}} },
		Step: func(state, input, _ any) []any {
			var next []any
			r := input.(*Record)
			for _, before := range m.arrivals(state.(fileState), r) {
				for _, s := range m.stepFile(before, r) {
					next = append(next, s)
				}
			}
			return next
		},
		Equal: func(a, b any) bool {
			x, y := a.(fileState), b.(fileState)
			return x.isEnded == y.isEnded && slices.Equal(x.versions, y.versions) && slices.Equal(x.scans, y.scans)
		},
		Hash: func(state any) uint64 {
			s := state.(fileState)
			return maphash.String(seed, s.now().values) + uint64(s.now().size) + uint64(len(s.versions))<<32
		},
	}
	return n.ToModel()
}

// now returns what a call sees.
func (s contentState) now() content {
	if s.isEnded {
		return s.versions[0].content
	}
	return s.versions[len(s.versions)-1].content
}

// only returns s with one version.
func (s contentState) only(c content) contentState {
	return contentState{[]revision{{content: c}}, s.isEnded}
}

// from returns s after version i has become durable.
func (s contentState) from(i int) contentState {
	return contentState{append([]revision{{content: s.versions[i].content}}, s.versions[i+1:]...), s.isEnded}
}

// persist returns s after all changes that a call sees have become durable.
func (s contentState) persist() contentState {
	if s.isEnded || len(s.versions) == 1 {
		return s
	}
	return s.only(s.now())
}

// step returns the possible states after r; none if r cannot have had its result.
func (m contentModel) step(s contentState, r *Record) []contentState {
	if r.Kind == fence {
		return m.endSession(s)
	}
	if r.Mount != m.fenced {
		s = s.persist()
	}
	if r.Op.changes() || r.Kind == touched {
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
	isSynced := r.Op.Sync && r.Errno == 0
	mayBeLate := m.isLate && r.Return > m.from // its fsync may have waited for the delivery
	switch {
	case !ok && r.Errno != 0:
		return []contentState{s}
	case !ok, s.isLate() && !m.mayDivert(s):
		return nil
	case r.Mount != m.fenced, s.isEnded, isSynced && !mayBeLate:
		return []contentState{s.only(next.content)}
	case isSynced:
		next.syncedAt = r.Return
	}
	return []contentState{{versions: append(slices.Clone(s.versions), next)}}
}

// apply returns the version after a change. It returns false if the change cannot have happened to
// c.
func (m contentModel) apply(c content, r *Record) (revision, bool) {
	first := m.layout.slotFrom(c.size)
	switch r.Kind {
	case touched:
		return revision{content: c}, true
	case Truncate:
		return revision{content: c.cut(r.Slot, m.layout)}, true
	case Write:
		first = r.Slot
	case Count: // the lock makes its read and its write one step
		if c.size != r.Size || first > 0 && !slices.Equal(r.Values, []uint32{c.at(first - 1)}) {
			return revision{}, false
		}
	}
	for i := range 1 + r.More {
		value := r.Value + uint32(i)
		if slot, ok := m.read[value]; !ok {
			value = unread
		} else if slot != first+i {
			return revision{}, false
		}
		c = c.with(first+i, value, m.layout)
	}
	return revision{content: c, first: first, end: first + 1 + r.More}, true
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
