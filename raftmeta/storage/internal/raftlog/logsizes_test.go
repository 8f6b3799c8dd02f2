package raftlog

import "testing"

func TestLogSizes_CountsBytesAfterAnIndex(t *testing.T) {
	var s logSizes
	if got := s.bytesAfter(7, 100); got != 0 {
		t.Errorf("an empty list reports %d bytes, want 0", got)
	}
	const entry = 100 << 10
	for i := uint64(1); i <= 5000; i++ {
		s.add(i, int64(i)*entry)
	}
	for _, index := range []uint64{4000, 4999, 5000} {
		want := int64(5000-index) * entry
		if got := s.bytesAfter(index, 5000*entry); got < want || got > want+logSizeStep+entry {
			t.Errorf("%d bytes after entry %d, want about %d", got, index, want)
		}
	}
	s.add(4500, 5001*entry) // the end of the log was deleted and written anew
	if got := s.bytesAfter(4499, 5001*entry); got < entry || got > 501*entry+logSizeStep+entry {
		t.Errorf("%d bytes after entry 4499, after the end of the log was written anew", got)
	}
}
