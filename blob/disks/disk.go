package disks

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// state is the state of a disk; see DESIGN.md.
type state int

const (
	opening state = iota
	working
	failed
)

// disk is one disk of a Set. Set.mu guards the fields from state on.
type disk struct {
	path string
	home bool
	hash uint64 // of the path; see order
	// requests has the operator's request to open the disk, until the opener takes it. Senders hold Set.mu.
	requests chan fs.DiskChange

	state    state
	store    Store // nil unless the disk is working
	size     uint64
	class    string // when it last worked
	err      error  // why the disk has failed
	failures int    // since the Set was opened
	listed   bool   // in Config.Record
	draining bool
	left     leftover // of the last attempt to drain it
	// failedSince is when the state became failed. If the disk has failed again and again, it is the
	// first time.
	failedSince time.Time
	opened      fs.Time       // when the state last became working
	workedFor   time.Duration // until its last failure

	ids idBound
}

func newDisk(path string, used []listedDisk) *disk {
	d := &disk{path: path, hash: hashOf(path), requests: make(chan fs.DiskChange, 1)}
	if i := slices.IndexFunc(used, func(u listedDisk) bool { return u.Path == path }); i >= 0 {
		d.listed, d.draining = true, used[i].Draining
	}
	return d
}

func (d *disk) status() fs.DiskStatus {
	st := fs.DiskStatus{Path: d.path, Draining: d.draining, Failures: d.failures, Opened: d.opened, WorkedFor: d.workedFor,
		Class: d.class}
	switch d.state {
	case opening:
		st.State = fs.DiskOpening
	case working:
		st.State = fs.DiskWorks
		if d.draining {
			st.Unmovable, st.Error = d.left.damaged, d.left.reason()
		}
	case failed:
		st.State, st.Error = fs.DiskFailed, d.err.Error()
	}
	return st
}

// opened adds an open store to the Set. It first records that the node uses the disk.
func (s *Set) opened(d *disk, store Store) error {
	u, err := store.Usage(s.ctx)
	if err != nil {
		return err
	}
	isLate := false
	defer func() {
		if isLate {
			s.cfg.Lost()
		}
	}()
	s.binding.Lock()
	defer s.binding.Unlock()
	s.mu.RLock()
	cluster := s.cluster
	s.mu.RUnlock()
	if cluster != "" {
		if err := store.SetCluster(cluster); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.listed {
		d.listed = true
		if err := s.writeRecord(); err != nil {
			d.listed = false
			return err
		}
	}
	d.state, d.store, d.size, d.err, d.opened = working, store, u.TotalBytes, nil, fs.TimeOf(time.Now())
	d.class = classOf(store)
	select {
	case <-d.requests: // it came during this attempt
	default:
	}
	isLate = s.isServing
	d.ids.forget()
	s.wakeMover()
	s.changed.Announce()
	s.log.Info("a disk is in use", "disk", d.path, "blobs", u.Blobs)
	return nil
}

// setState changes the state of a disk, and tells those who wait for that.
func (s *Set) setState(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Announce()
}

// watchHome passes on the failure of the home disk.
func (s *Set) watchHome(d *disk) {
	if u, err := d.store.Usage(s.ctx); err == nil {
		s.setState(func() { d.size = u.TotalBytes })
	}
	select {
	case err := <-d.store.Failed():
		s.failed <- err
	case <-s.ctx.Done():
	}
}

// drain begins or ends the draining of a disk.
func (s *Set) drain(d *disk, drain bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if drain && len(s.disks) == 1 {
		return fmt.Errorf("%s is the only disk of this node; \"dfs node drain\" moves its blobs to other nodes: %w",
			d.path, fs.ErrInvalid)
	}
	if err := s.setDraining(d, drain); err != nil {
		return err
	}
	d.left = leftover{}
	s.wakeMover()
	return nil
}

// setDraining records whether a disk is to be drained. The caller holds mu.
func (s *Set) setDraining(d *disk, drain bool) error {
	if d.draining == drain {
		return nil
	}
	old, listed := d.draining, d.listed
	d.draining, d.listed = drain, true
	if err := s.writeRecord(); err != nil {
		d.draining, d.listed = old, listed
		return err
	}
	return nil
}

// wakeMover makes moveLoop look for disks to drain.
func (s *Set) wakeMover() {
	select {
	case s.wake <- struct{}{}:
	default: // it will look soon
	}
}

// member is a working disk with its store.
type member struct {
	*disk
	store Store
	size  uint64
	class string
	// draining is the value when the member was made.
	draining bool
}

// working returns the working disks. complete is false if a disk is being opened, so that nobody
// knows its blobs.
func (s *Set) working() (list []member, complete bool) {
	list, complete, _ = s.workingAndFailed()
	return list, complete
}

// workingAndFailed is working, and also returns since when a disk that may have blobs has failed: with
// several the latest time, and with none the zero time.
func (s *Set) workingAndFailed() (list []member, complete bool, failedSince time.Time) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	complete = true
	for _, d := range s.disks {
		switch d.state {
		case working:
			list = append(list, member{d, d.store, d.size, d.class, d.draining})
		case opening:
			complete = false
		case failed:
			if d.listed && d.failedSince.After(failedSince) {
				failedSince = d.failedSince
			}
		}
	}
	return list, complete, failedSince
}

// works reports whether m is still in use.
func (s *Set) works(m member) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return m.disk.store == m.store
}

// admit returns nil if m takes new blobs, and ErrNoSpace if it is full or being drained. Other errors
// may pass.
func (m *member) admit(ctx context.Context) error {
	if m.draining {
		return fmt.Errorf("disk %s is being drained: %w", m.path, fs.ErrNoSpace)
	}
	if m.store.Hangs() {
		return fmt.Errorf("disk %s does not reply: %w", m.path, fs.ErrUnavailable)
	}
	u, err := m.store.Usage(ctx)
	if err == nil && u.ReadOnly {
		return fmt.Errorf("disk %s is full: %w", m.path, fs.ErrNoSpace)
	}
	return err
}

// idBound is an upper bound for the ids of the blobs on a disk. With it, calls do not ask a disk
// again that has no further blobs; at the end of its list a store verifies its whole index.
type idBound struct {
	mu     sync.Mutex
	known  bool
	listed fs.BlobID // no blob that was on the disk when a List came to its end has a greater id
	staged fs.BlobID // the greatest id that was staged since the disk was opened
}

func (b *idBound) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.known, b.listed, b.staged = false, fs.BlobID{}, fs.BlobID{}
}

// stage must be called before a blob is staged on the disk.
func (b *idBound) stage(id fs.BlobID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.staged.Less(id) {
		b.staged = id
	}
}

func (b *idBound) ended(last fs.BlobID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.known, b.listed = true, last
}

// hasAfter reports whether the disk may have blobs with greater ids.
func (b *idBound) hasAfter(id fs.BlobID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.known || id.Less(b.listed) || id.Less(b.staged)
}
