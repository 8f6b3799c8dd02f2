package writeback

import (
	"sync"
	"sync/atomic"

	"dfs/fs"
)

// errseq remembers the last late error of an inode, so that each handle reports it once. It follows
// errseq_t of Linux. Inode.mu guards it.
type errseq struct {
	count uint64 // how many errors there were
	last  error

	unreported atomic.Bool // no call but close has returned last yet; may be read without a lock
	incomplete bool        // data is among what is lost and unreported
}

// setError records a late error for the inode's handles. ofData says that data is lost, and not only
// names or attributes. mu is held.
func (n *Inode) setError(err error, ofData bool) {
	n.setIncomplete(ofData || n.errs.incomplete)
	n.errs.count++
	n.errs.last = err
	n.errs.unreported.Store(true)
	n.updateRecord()
}

// ErrorCursor records which late errors of an inode a handle has reported.
type ErrorCursor struct {
	reported uint64
	closed   uint64 // what close(2) has reported; see CloseError
}

// NewCursor returns the cursor for a new handle. The handle will report the last error only if no
// other handle has reported it. A close does not count.
func (n *Inode) NewCursor() ErrorCursor {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.errs.unreported.Load() {
		return ErrorCursor{reported: n.errs.count - 1}
	}
	return ErrorCursor{reported: n.errs.count}
}

// LateError returns the error that lost changes after their calls had returned, once for each
// cursor. Several goroutines may share a cursor.
func (n *Inode) LateError(c *ErrorCursor) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.reported == n.errs.count {
		return nil
	}
	c.reported = n.errs.count
	return n.takeError()
}

// CloseError returns the error that LateError would return, once for each cursor, for close(2). Most
// programs ignore the result of close, so the error does not count as reported: a later fsync, rename
// or link still fails, also after the handle was released.
func (n *Inode) CloseError(c *ErrorCursor) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if max(c.reported, c.closed) == n.errs.count {
		return nil
	}
	c.closed = n.errs.count
	return n.errs.last
}

// setIncomplete records whether the file has lost data that no system call has reported yet, and updates
// the mount's count of such files. mu is held.
func (n *Inode) setIncomplete(is bool) {
	switch {
	case is == n.errs.incomplete:
	case is:
		n.w.losses.incomplete.Add(1)
	default:
		n.w.losses.incomplete.Add(-1)
	}
	n.errs.incomplete = is
}

// incompleteError returns the late error, once, if the file has lost data and no call has reported that.
func (n *Inode) incompleteError() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.errs.incomplete {
		return nil
	}
	return n.takeError()
}

// takeError returns the last error, and notes that it is reported; mu is held.
func (n *Inode) takeError() error {
	n.errs.unreported.Store(false)
	n.setIncomplete(false)
	n.updateRecord()
	return n.errs.last
}

// AnyIncomplete reports whether a file has lost data, and no call has reported that.
func (t *inodeTable) AnyIncomplete() bool { return t.losses.incomplete.Load() > 0 }

// reportLoss is setError that also tells Sync.
func (n *Inode) reportLoss(err error, ofData bool) {
	n.setError(err, ofData)
	n.w.losses.set(err, n.ino)
}

// OnLoss implements vfs.FS.OnLoss.
func (t *inodeTable) OnLoss(fn func(fs.Ino, error)) {
	t.losses.mu.Lock()
	defer t.losses.mu.Unlock()
	t.losses.notify = fn
}

// losses keeps the last late error of any inode until Sync reports it. A front end that reports
// losses to other callers keeps its own record through notify, so that it does not consume this
// one.
type losses struct {
	incomplete atomic.Int64 // how many inodes have errseq.incomplete

	mu       sync.Mutex
	err      error
	notify   func(fs.Ino, error) // may be nil
	recorded *atomic.Uint64      // the code of err, in the ledger
}

func (l *losses) set(err error, inos ...fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	l.recorded.Store(uint64(fs.CodeOf(err)))
	if l.notify != nil {
		for _, ino := range inos {
			l.notify(ino, err)
		}
	}
}

// report returns the last late error, once.
func (l *losses) report() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err, l.err = l.err, nil
	l.recorded.Store(0)
	return err
}
