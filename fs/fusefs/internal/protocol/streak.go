package protocol

import (
	"sync"
	"time"
)

// streakGap is the pause that ends a streak.
const streakGap = 30 * time.Second

// streak counts events that follow each other closely. Any goroutine may use it.
type streak struct {
	mu    sync.Mutex
	count uint64
	last  time.Time
}

func (s *streak) add() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.last) > streakGap {
		s.count = 0
	}
	s.count, s.last = s.count+1, time.Now()
}

// length returns 0 if the last streak has ended.
func (s *streak) length() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.last) > streakGap {
		return 0
	}
	return s.count
}
