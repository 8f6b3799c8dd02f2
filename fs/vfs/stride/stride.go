// Package stride divides a change of a range of a file into transactions. The cluster limits the
// extents of one operation, and a mount does not know how dense they are.
package stride

import (
	"errors"

	"dfs/fs"
)

// steady is after how many accepted steps in a row the steps grow. So about one in as many is
// refused.
const steady = 8

// Stride is the length of the next step. The zero value tries everything at once.
type Stride struct {
	bytes    uint64 // 0: no step was refused yet
	accepted int    // steps since the last refusal
}

// Next returns the length of the next step, when so many bytes are left.
func (s *Stride) Next(left uint64) uint64 {
	if s.bytes == 0 {
		return left
	}
	return min(s.bytes, left)
}

// Note takes in the outcome of a step. It returns err, unless a shorter step may succeed.
func (s *Stride) Note(step uint64, err error) error {
	if errors.Is(err, fs.ErrTooManyExtents) && step > 1 {
		s.bytes, s.accepted = (step+1)/2, 0
		return nil
	}
	if s.accepted++; s.accepted >= steady { // a hole may follow the small extents
		s.bytes = min(2*s.bytes, fs.SizeMax)
	}
	return err
}

// Through works through length bytes, and returns how many are done. do returns how many bytes it
// did, 0 after an error. Fewer than its step end the work early.
func Through(length uint64, do func(done, step uint64) (uint64, error)) (done uint64, err error) {
	var s Stride
	for done < length && err == nil {
		step := s.Next(length - done)
		n, failed := do(done, step)
		if done += n; failed == nil && n < step {
			break
		}
		err = s.Note(step, failed)
	}
	return done, err
}
