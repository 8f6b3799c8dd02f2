package harness

import (
	"strings"
	"sync"
	"testing"

	"dfs/test/arch"
)

// Steps controls the failpoints of one node or client: a test can make a step fail or wait. It also
// counts how often each step was reached.
type Steps struct {
	t testing.TB

	mu      sync.Mutex
	actions map[string]func() error
	reached map[string]int
}

func newSteps(t testing.TB) *Steps {
	return &Steps{t: t, actions: map[string]func() error{}, reached: map[string]int{}}
}

// On makes the step run action each time it is reached, and resets its count. An error of action
// makes the step fail.
func (s *Steps) On(step string, action func() error) {
	s.check(step)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.actions[step] = action
	s.reached[step] = 0
}

// Clear removes all actions.
func (s *Steps) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.actions)
}

// Reached returns how often the step was reached, since the last call of On for it.
func (s *Steps) Reached(step string) int {
	s.check(step)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reached[step]
}

// check fails the test if there is no such step.
func (s *Steps) check(step string) {
	if err := arch.CheckFailpoint(step); err != nil {
		s.t.Error(err)
	}
}

// at is called at each step; it is the fs.Faults of the node or client.
func (s *Steps) at(step string) error {
	s.mu.Lock()
	s.reached[step]++
	action := s.actions[step]
	s.mu.Unlock()
	if action == nil {
		return nil
	}
	return action()
}

// testWriter writes log lines to the log of the test.
type testWriter struct {
	t    testing.TB
	name string
}

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Logf("%s: %s", w.name, strings.TrimSuffix(string(p), "\n"))
	return len(p), nil
}
