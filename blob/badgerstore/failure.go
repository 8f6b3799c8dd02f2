package badgerstore

import (
	"fmt"
	"sync"

	"dfs/fs"
)

// failure stops a store for good after the first failed write or sync. After that nobody knows what
// the disk contains; after a failed fsync, for example, the kernel may have discarded the pages. So
// the store writes nothing more and does not retry. After a restart it reads what is really on the
// disk.
type failure struct {
	mu  sync.Mutex
	err error
	ch  chan error
}

func newFailure() *failure { return &failure{ch: make(chan error, 1)} }

// set records the first failure and ignores later ones.
func (f *failure) set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = fmt.Errorf("the blob store has stopped after a failure: %w", unavailable(err))
		f.ch <- f.err // has room for one; nothing else sends
	}
}

func (f *failure) get() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// unavailable adds ErrUnavailable to an error of Badger, so that the caller tries another node.
func unavailable(err error) error {
	if fs.CodeOf(err) != fs.CodeInternal {
		return err
	}
	return fmt.Errorf("%w: %w", err, fs.ErrUnavailable)
}
