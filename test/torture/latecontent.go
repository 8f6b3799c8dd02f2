package torture

import "slices"

// This file has the part of the model of a file in which unsynced changes arrive late.

// isLate reports whether changes have yet to arrive.
func (s contentState) isLate() bool { return s.isEnded && len(s.versions) > 1 }

// isDue reports whether an fsync has confirmed one of these changes before a time.
func (s contentState) isDue(at int64) bool {
	return slices.ContainsFunc(s.versions[1:], func(v revision) bool { return v.syncedAt != 0 && v.syncedAt < at })
}

// endSession returns the possible states after the end of the session. The cluster may have any of
// the versions.
func (m contentModel) endSession(s contentState) (all []contentState) {
	s.isEnded = true
	for i := range s.versions {
		rest := s.from(i)
		if m.isLate {
			all = append(all, rest)
		}
		if !m.isLate || rest.isLate() && (m.isGuarded || m.isOrphan) && m.mayDivert(rest) {
			all = append(all, rest.only(rest.now()))
		}
	}
	return all
}

// arrivals returns the states that late changes can lead to before r.
func (m contentModel) arrivals(s fileState, r *Record) (all []fileState) {
	for s.isLate() {
		if !m.arrivesBefore(r) && !s.isDue(r.Call) {
			all = append(all, s)
			if !m.mayArriveBefore(r) {
				return all
			}
		}
		s.contentState = s.from(1)
		s = m.advance(s, 0)[0]
	}
	return append(all, s)
}

// mayDivert reports whether the changes that have yet to arrive can stay out of the file. No fsync
// may have confirmed them, and a conflict copy must have them.
func (m contentModel) mayDivert(s contentState) bool {
	late := s.versions[1:]
	if slices.ContainsFunc(late, func(v revision) bool { return v.syncedAt != 0 }) {
		return false
	}
	return m.isOrphan || slices.ContainsFunc(m.copies, func(c Copy) bool { return c.has(late) })
}

// has reports whether c has the size of the last version, and its values in all slots that the
// changes have written. The other slots may be those of the other mount's version.
func (c Copy) has(changes []revision) bool {
	last := changes[len(changes)-1]
	for _, v := range changes {
		for slot := v.first; slot < v.end; slot++ {
			if want := last.at(slot); want != 0 && (slot >= len(c.Values) || c.Values[slot] != want) {
				return false
			}
		}
	}
	return c.Size == last.size
}
