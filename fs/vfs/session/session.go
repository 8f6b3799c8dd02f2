package session

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/internal/ledger"
)

// Session is one session of this mount. It is replaced when it has ended, and never used again. Its
// methods may be called from any goroutine.
type Session struct {
	fs.Session
	IsInherited bool            // from a process that has died
	life        context.Context // ends when the mount knows that the session has ended
	end         context.CancelFunc

	index atomic.Uint64 // see NoteCommitted

	mu        sync.Mutex
	seq       uint64            // of the newest transaction
	open      map[uint64]uint64 // transactions without a known outcome, each with the index at its Begin
	blobs     uint64            // the counter of the newest blob
	inos      fs.InoRange       // not used yet
	allocated []fs.InoRange     // the last ranges that the cluster has allocated
}

// rangesMax is how many ranges of inode numbers count. A session that is restricted to a subtree
// may create inodes only with numbers from the last ranges that it got; see raftmeta/state.
const rangesMax = 8

// New returns a session that has just been opened.
func New(s fs.Session) *Session {
	life, end := context.WithCancel(context.Background())
	return &Session{Session: s, life: life, end: end, open: make(map[uint64]uint64)}
}

// Continue returns a session that another process has used before.
func Continue(s fs.Session, used *ledger.Session) *Session {
	next := New(s)
	next.seq, next.blobs, next.inos, next.allocated = used.Tx, used.Blob, used.Inos, used.Allocated
	return next
}

// Inherit returns the session of a process that has died. first is above all numbers that it has
// used.
func Inherit(s fs.Session, first uint64) *Session {
	next := Continue(s, &ledger.Session{Tx: first, Blob: first})
	next.IsInherited = true
	return next
}

// Abandon marks a session as ended that has never been the current one.
func (s *Session) Abandon() { s.end() }

// Used returns the numbers that the session has used, for Continue.
func (s *Session) Used() *ledger.Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &ledger.Session{Tx: s.seq + ledger.NumbersSkipped, Blob: s.blobs + ledger.NumbersSkipped, Inos: s.inos,
		Allocated: slices.Clone(s.allocated)}
}

// NoteCommitted records the index of a committed log entry, for fs.Tx.StagedAfter. It ignores 0. The
// latest index counts and not the highest, because the log of a recovered cluster may be shorter.
func (s *Session) NoteCommitted(index uint64) {
	if index != 0 {
		s.index.Store(index)
	}
}

// Begin returns the id of a new transaction. The caller must call End when the outcome is known, or
// when the transaction has not been sent and never will be.
func (s *Session) Begin() fs.TxID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	s.open[s.seq] = max(s.index.Load(), uint64(s.Epoch)) // the epoch is an index, too
	return fs.TxID{Session: s.ID, Seq: s.seq}
}

// End ends a transaction. The mount will not ask about it again.
func (s *Session) End(id fs.TxID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id.Seq)
}

// Tx returns the transaction with an id. It tells the cluster which stored results are not needed
// any more (fs.Tx.Done).
func (s *Session) Tx(id fs.TxID, ops []fs.Op, blobs []fs.BlobInfo) *fs.Tx {
	s.mu.Lock()
	defer s.mu.Unlock()
	done := id.Seq
	for seq := range s.open {
		done = min(done, seq)
	}
	tx := &fs.Tx{ID: id, Epoch: s.Epoch, Done: done, Ops: ops, Blobs: blobs, Replicas: s.Replicas}
	if len(blobs) > 0 {
		tx.StagedAfter = s.open[id.Seq]
	}
	return tx
}

// LastTx returns the id of the newest transaction.
func (s *Session) LastTx() fs.TxID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fs.TxID{Session: s.ID, Seq: s.seq}
}

// Undecided returns how many transactions have no known outcome.
func (s *Session) Undecided() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

// NextBlob returns the id of a new blob.
func (s *Session) NextBlob() fs.BlobID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blobs++
	return fs.BlobID{Session: s.ID, Counter: s.blobs}
}

// TakeIno returns an unused inode number, or false if another range must be allocated first.
func (s *Session) TakeIno() (fs.Ino, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inos.N == 0 {
		return 0, false
	}
	ino := s.inos.From
	s.inos.From++
	s.inos.N--
	return ino, true
}

// AddInos adds a range of inode numbers that the cluster has allocated.
func (s *Session) AddInos(more fs.InoRange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inos = more
	s.allocated = append(s.allocated, more)
	s.allocated = s.allocated[max(0, len(s.allocated)-rangesMax):]
}

// Allocated reports whether the numbers of all inodes that ops create were allocated to this
// session, and lately enough that the cluster accepts them.
func (s *Session) Allocated(ops []fs.Op) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, op := range ops {
		c, ok := op.(*fs.Create)
		has := func(r fs.InoRange) bool { return r.From <= c.Ino && c.Ino < r.From+fs.Ino(r.N) }
		if ok && !slices.ContainsFunc(s.allocated, has) {
			return false
		}
	}
	return true
}

// Over returns a channel that is closed when the mount knows that the session has ended.
func (s *Session) Over() <-chan struct{} { return s.life.Done() }

// During returns a context that also ends with the session. The caller must call stop.
func (s *Session) During(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	detach := context.AfterFunc(s.life, cancel)
	return ctx, func() { detach(); cancel() }
}

// Ended reports whether the mount knows that the session has ended.
func (s *Session) Ended() bool { return s.life.Err() != nil }

// Timeout returns after what silence of the mount the cluster ends the session.
func (s *Session) Timeout() time.Duration {
	return max(time.Duration(s.TimeoutMillis)*time.Millisecond, 30*time.Millisecond)
}

// Current is the mount's session. There is none while a new one is being opened.
type Current struct {
	mu      sync.Mutex
	session *Session         // nil: none
	failure error            // why there will be no further session
	changed broadcast.Change // announced when a session or failure is set
}

// NewCurrent returns a Current with a first session.
func NewCurrent(s *Session) *Current { return &Current{session: s} }

// Get returns the session, nil if there is none.
func (c *Current) Get() *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// Wait returns the session, and waits until there is one. After Fail it returns that error.
func (c *Current) Wait(ctx context.Context) (*Session, error) {
	for {
		c.mu.Lock()
		s, failure, changed := c.session, c.failure, c.changed.Next()
		c.mu.Unlock()
		if s != nil || failure != nil {
			return s, failure
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for a new session: %w", fs.Unavailable(ctx.Err()))
		}
	}
}

// Drop marks a session as ended. It returns false if another call has done so before.
func (c *Current) Drop(s *Session) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != s {
		return false
	}
	c.session = nil
	s.end()
	return true
}

// Set sets the next session.
func (c *Current) Set(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = s
	c.changed.Announce()
}

// Fail is called in place of Set if there will be no next session.
func (c *Current) Fail(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure = why
	c.changed.Announce()
}
