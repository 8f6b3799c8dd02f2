package writeback

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// journalFlushes are the flushes that commit the journal, one for each batch. See DESIGN.md, "The
// journal".
type journalFlushes struct {
	mu      sync.Mutex
	flushes []*flush // the unfinished ones, in order; each is committed after the one before
	open    *flush   // accepts operations; may be nil
	closed  *flush   // accepts no more, and waits to be started; see startClosed
}

// openFlush returns the flush that takes the next operation; journal.mu is held.
func (sh *shared) openFlush(s *session.Session) *flush {
	q := &sh.journal
	if q.open == nil {
		q.open = newFlush(s)
		q.open.batch, q.open.openedAt, q.open.madeBy = new(journal.Batch), sh.cfg.Now(), map[fs.Op]maker{}
		if k := len(q.flushes); k > 0 {
			q.open.after = []*flush{q.flushes[k-1]}
		}
		q.flushes = append(q.flushes, q.open)
	}
	return q.open
}

// close sends later operations to a new flush. The caller must call startClosed later.
func (q *journalFlushes) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closeLocked()
}

func (q *journalFlushes) closeLocked() {
	if q.open != nil {
		q.open, q.closed = nil, q.open
	}
}

func (q *journalFlushes) takeClosed() (fl *flush) {
	q.mu.Lock()
	defer q.mu.Unlock()
	fl, q.closed = q.closed, nil
	return fl
}

// startClosed starts the flush that was closed last. That also starts all earlier ones.
func (f *flusher) startClosed() {
	if fl := f.journal.takeClosed(); fl != nil {
		f.start(f.life, fl)
	}
}

// StartCommit starts to commit the whole journal. It does not wait.
func (f *flusher) StartCommit() {
	if fl := f.journal.current(); fl != nil {
		f.start(f.life, fl)
	}
}

func (q *journalFlushes) current() *flush {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.open
}

// opsOf returns the operations of a flush that are neither committed nor dropped.
func (q *journalFlushes) opsOf(fl *flush) []fs.Op {
	if fl.batch == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return fl.batch.Ops
}

func (q *journalFlushes) all() []*flush {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.flushes)
}

// oldest returns the first unfinished flush if there are at least count, and nil otherwise.
func (q *journalFlushes) oldest(count int) *flush {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.flushes) < count {
		return nil
	}
	return q.flushes[0]
}

func (q *journalFlushes) uncommittedInodes() (n uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, fl := range q.flushes {
		n += fl.batch.Creates
	}
	return n
}

// awaitJournal waits while fs.JournalMax flushes are unfinished.
func (f *flusher) awaitJournal(ctx context.Context) error {
	if fl := f.journal.oldest(fs.JournalMax); fl != nil {
		return f.waitWithProgress(ctx, fl.awaitDone)
	}
	return nil
}

// pendingFlush returns the last flush with an operation on an inode, or nil.
func (sh *shared) pendingFlush(ino fs.Ino) *flush {
	b := sh.cache.Pending(ino)
	if b == nil {
		return nil
	}
	q := &sh.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.IndexFunc(q.flushes, func(fl *flush) bool { return fl.batch == b }); i >= 0 {
		return q.flushes[i]
	}
	return nil // it has just finished
}

// CommitJournal commits the journal up to the last operation on inos. An error means that this
// operation is not committed yet, or is lost.
func (f *flusher) CommitJournal(ctx context.Context, inos ...fs.Ino) error {
	var last []*flush
	for _, ino := range inos {
		if fl := f.pendingFlush(ino); fl != nil && !slices.Contains(last, fl) {
			last = append(last, fl)
		}
	}
	return f.commitJournalFlushes(ctx, last)
}

func (f *flusher) commitWholeJournal(ctx context.Context) error {
	return f.commitJournalFlushes(ctx, f.journal.all())
}

func (f *flusher) commitJournalFlushes(ctx context.Context, flushes []*flush) error {
	for _, fl := range flushes {
		f.start(ctx, fl)
		if err := f.waitWithProgress(ctx, fl.awaitDone); err != nil {
			return fmt.Errorf("commit the journal: %w", err)
		}
		if fl.lost != nil {
			return fmt.Errorf("the journal is lost: %w", fl.lost)
		}
	}
	return f.awaitDelivery(ctx)
}

// sealAfterEarlier seals a journal flush once the flushes before it have finished. It could not be
// committed sooner, so it accepts operations until then.
func (f *flusher) sealAfterEarlier(fl *flush) {
	f.packMu.Lock()
	earlier := slices.Clone(fl.after)
	f.packMu.Unlock()
	_ = fl.waitFor(f.life, earlier) // if life has ended, the flush fails later

	f.packMu.Lock()
	defer f.packMu.Unlock()
	f.journal.seal(fl)
}

// seal closes a flush to further operations and data; packMu is held.
func (q *journalFlushes) seal(fl *flush) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open == fl {
		q.open = nil
	}
	fl.sealed = true
}

// removeFromJournal is called when a journal flush is committed or lost.
func (sh *shared) removeFromJournal(fl *flush) {
	q := &sh.journal
	q.mu.Lock()
	defer q.mu.Unlock()
	sh.cache.EndBatch(fl.batch)
	q.flushes = slices.DeleteFunc(q.flushes, func(other *flush) bool { return other == fl })
}

// maker is the origin of an operation in the journal.
type maker struct {
	actor fs.Actor
	entry *redo.Entry
}

func (q *journalFlushes) actorsOf(fl *flush, ops []fs.Op) (actors fs.Actors) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, op := range ops {
		actors.Add(i, fl.madeBy[op].actor)
	}
	return actors
}

// entriesOf returns the entries for some operations of some flushes.
func (q *journalFlushes) entriesOf(ops []fs.Op, flushes ...*flush) (entries []*redo.Entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, fl := range flushes {
		for _, op := range ops {
			if e := fl.madeBy[op].entry; e != nil {
				entries = append(entries, e)
			}
		}
	}
	return slices.Compact(entries)
}
