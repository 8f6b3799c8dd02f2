package blobreader

// lendMin is the size of the smallest part that is lent. Copying fewer bytes costs less.
const lendMin = 16 << 10

// Lender avoids copying data for a read: it collects slices that point into the blob cache, instead of
// filling the reader's buffer. Blobs never change, so the reader may keep the slices for as long as it
// wants. It must not modify them.
type Lender struct{ parts []lentPart }

type lentPart struct {
	off  uint64 // in the file
	data []byte
}

// lend reports whether the bytes at off need not be copied. l may be nil.
func (l *Lender) lend(off uint64, data []byte) bool {
	if l == nil || len(data) < lendMin {
		return false
	}
	l.parts = append(l.parts, lentPart{off, data})
	return true
}

// Join returns the bytes of a read at off, in order. p has those that were not lent.
func (l *Lender) Join(p []byte, off uint64) (all [][]byte) {
	for _, part := range l.parts {
		if n := part.off - off; n > 0 {
			all, p, off = append(all, p[:n]), p[n:], part.off
		}
		all, p, off = append(all, part.data), p[len(part.data):], off+uint64(len(part.data))
	}
	if len(p) > 0 {
		all = append(all, p)
	}
	return all
}

// Reset forgets what was lent, before a read is repeated. l may be nil.
func (l *Lender) Reset() {
	if l != nil {
		l.parts = nil
	}
}
