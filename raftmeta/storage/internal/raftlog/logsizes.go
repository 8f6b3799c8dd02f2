package raftlog

import (
	"slices"
	"sort"
	"sync"
)

const (
	logSizesMax = 1024
	logSizeStep = 256 << 10 // bytes between two elements of the list
)

// logSizes records, for some of the newest entries, how many bytes had been written to the log when
// that entry was its last one. The leader uses it to estimate how many bytes of log another node
// still has to receive.
type logSizes struct {
	mu   sync.Mutex
	list []logSize // in rising order of both fields
}

type logSize struct {
	index uint64
	bytes int64
}

// add records that the log ends at index, and that so many bytes have been written in all. If index
// is not higher than the last one, the end of the log was cut off and written anew.
func (s *logSizes) add(index uint64, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.list) > 0 && s.list[len(s.list)-1].index >= index {
		s.list = s.list[:len(s.list)-1]
	}
	if len(s.list) > 0 && bytes < s.list[len(s.list)-1].bytes+logSizeStep {
		return
	}
	if len(s.list) == logSizesMax {
		s.list = slices.Delete(s.list, 0, logSizesMax/2)
	}
	s.list = append(s.list, logSize{index, bytes})
}

// bytesAfter returns how many of the written bytes belong to entries after index. The result may be
// too large by about logSizeStep. For an index older than the list it covers only the entries in
// the list.
func (s *logSizes) bytesAfter(index uint64, written int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := sort.Search(len(s.list), func(i int) bool { return s.list[i].index > index })
	if at > 0 {
		at-- // the last element that is not after index
	}
	if len(s.list) == 0 {
		return 0
	}
	return written - s.list[at].bytes
}
