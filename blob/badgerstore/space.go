package badgerstore

import (
	"fmt"
	"sync"
	"time"

	"dfs/fs"
)

const measureEvery = time.Second

// space decides whether the disk has room for new blobs. It keeps the reserve free, because Badger
// writes through memory maps, which crashes the process on a full disk. Space that was admitted but
// not written yet counts as used.
type space struct {
	dir     string
	reserve uint64
	shared  SharedDisk
	max     uint64 // limit for the store's own files; 0: no limit
	// filesMax limits the number of the store's files, which have about fileBytes each; 0: no
	// limit.
	filesMax, fileBytes uint64

	mu       sync.Mutex
	inFlight uint64 // admitted and not written yet
	readOnly bool
	used     uint64 // size of the store's files when last measured
	files    uint64 // and their number
	written  uint64 // written since then
	at       time.Time
}

// spaceState describes the disk space at one moment.
type spaceState struct {
	total    uint64
	free     uint64 // available for new blobs
	used     uint64 // by the store's files
	readOnly bool   // new blobs are refused
}

// admit reserves n bytes for a new blob, or returns ErrNoSpace. The caller must call release.
func (s *space) admit(n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.stateLocked()
	if err != nil {
		return err
	}
	if r.readOnly || r.free < uint64(n) {
		return fmt.Errorf("%d bytes needed, but only %d are free besides the reserve of %d: %w", n, r.free, s.reserveNow(), fs.ErrNoSpace)
	}
	s.inFlight += uint64(n)
	return nil
}

// release ends the reservation of admit. wrote states whether the bytes are on the disk now.
func (s *space) release(n int, wrote bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight -= uint64(n)
	if wrote {
		s.written += uint64(n)
	}
}

// reserveNow returns how many bytes must stay free.
func (s *space) reserveNow() uint64 { return max(s.reserve, s.shared.Reserve()) }

func (s *space) state() (spaceState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stateLocked()
}

// stateLocked is called with mu held. The store becomes read-only when only a few blobs fit, and
// accepts blobs again when there is space for many. Without this gap an almost full node would
// accept and refuse blobs in turns.
func (s *space) stateLocked() (spaceState, error) {
	total, free, err := statfs(s.dir)
	if err != nil {
		return spaceState{}, err
	}
	if err := s.remeasure(time.Now()); err != nil {
		return spaceState{}, err
	}
	r := spaceState{total: total, free: subtract(free, s.reserveNow()), used: s.used + s.written}
	if s.max > 0 {
		r.total = min(total, s.max)
		r.free = min(r.free, subtract(s.max, r.used))
	}
	if s.filesMax > 0 { // with the total of the disk, even an empty store could look nearly full
		r.total = min(r.total, s.filesMax*s.fileBytes)
		r.free = min(r.free, subtract(subtract(s.filesMax, s.files)*s.fileBytes, s.written))
	}
	r.free = subtract(r.free, s.inFlight)
	stop := min(2*fs.BlobMax, r.total/16)
	if s.readOnly {
		s.readOnly = r.free < 3*stop
	} else {
		s.readOnly = r.free+s.inFlight < stop
	}
	r.readOnly = s.readOnly
	return r, nil
}

// remeasure measures the store's files if the last measurement is older than measureEvery. It is
// called with mu held.
func (s *space) remeasure(now time.Time) error {
	if now.Sub(s.at) < measureEvery {
		return nil
	}
	u, err := measureDir(s.dir)
	if err != nil {
		return err
	}
	s.used, s.files, s.written, s.at = u.all, u.files, 0, now
	return nil
}

// expire makes the next call measure the files, because much has changed.
func (s *space) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = time.Time{}
}

// subtract returns a-b, or 0 if b is larger.
func subtract(a, b uint64) uint64 {
	if a < b {
		return 0
	}
	return a - b
}
