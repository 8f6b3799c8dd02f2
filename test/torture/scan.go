package torture

import "slices"

// A scan is a read of a whole file whose slots are overwritten or cut off meanwhile. It is no
// snapshot: each slot, and the end of the file, may be read at another moment between the call and
// the return. If each were an operation of its own, the checker would try all their subsets. So the
// state of the file remembers which slots each running scan has yet to see.

// fileState is the state of a file and of its running scans.
type fileState struct {
	contentState
	scans []scan
}

// scan is a running scan. Bit i of seen is set once slot i has had the value that was read. The bit
// after the last slot stands for the end of the file.
type scan struct {
	read *Record
	seen [slotsRead/64 + 1]uint64
}

// scan returns the parts of a scan: the moments of its call and of its return.
func (r *Record) scan() []*Record {
	begin, end := *r, *r
	begin.Kind, begin.Return = scanBegin, r.Call
	end.Kind, end.Call, end.begin = scanEnd, r.Return, &begin
	return []*Record{&begin, &end}
}

// stepFile returns the possible states after r; none if r cannot have had its result.
func (m contentModel) stepFile(s fileState, r *Record) (next []fileState) {
	switch r.Kind {
	case scanBegin:
		scans := append(slices.Clone(s.scans), scan{read: r})
		slices.SortStableFunc(scans, func(a, b scan) int { return a.read.Worker - b.read.Worker })
		return m.advance(fileState{s.contentState, scans}, 0)
	case scanEnd:
		i := slices.IndexFunc(s.scans, func(x scan) bool { return x.read == r.begin })
		if i < 0 || !s.scans[i].complete() {
			return nil
		}
		return []fileState{{s.contentState, slices.Delete(slices.Clone(s.scans), i, i+1)}}
	}
	for _, versions := range m.step(s.contentState, r) {
		next = append(next, m.advance(fileState{versions, s.scans}, 0)...)
	}
	return next
}

// advance lets the scans from index i on see the present content. If another mount sees changes that
// could still be lost, they become durable. So it is also possible that its scan does not look yet.
func (m contentModel) advance(s fileState, i int) []fileState {
	if i == len(s.scans) {
		return []fileState{s}
	}
	isFenced := s.scans[i].read.Mount == m.fenced
	if isFenced && s.isLate() { // the scan waits for the delivery
		return m.advance(s, i+1)
	}
	looked := fileState{s.contentState, slices.Clone(s.scans)}
	looked.scans[i] = m.look(s.scans[i], s.now())
	if looked.scans[i] == s.scans[i] || isFenced || s.isEnded || len(s.versions) == 1 {
		return m.advance(looked, i+1)
	}
	looked.contentState = s.persist()
	return append(m.advance(looked, i+1), m.advance(s, i+1)...)
}

// look returns x after it has seen c.
func (m contentModel) look(x scan, c content) scan {
	values := x.read.Values
	for slot := range len(values) + 1 {
		one := Record{Op: Op{Kind: Read, Slot: slot}, Values: values[slot:min(slot+1, len(values))]}
		if m.matches(c, &one) {
			x.seen[slot/64] |= 1 << (slot % 64)
		}
	}
	return x
}

func (x scan) complete() bool {
	for slot := range len(x.read.Values) + 1 {
		if x.seen[slot/64]&(1<<(slot%64)) == 0 {
			return false
		}
	}
	return true
}
