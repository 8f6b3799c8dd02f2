package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/session"
)

// Tx is a transaction for Commit. Its blobs are staged.
type Tx struct {
	*fs.Tx
	Session *session.Session
	Leases  fs.LeaseCall // for Commit; CommitWith ignores it
	// Applied is the number of operations, from the first one on, that are from the journal. The
	// records of this mount contain them already.
	Applied int
	// Failpoint is the name of the failpoints around each attempt, without ".before" and ".after".
	Failpoint string
	// Delayed is called by CommitWith with the reason before each further attempt. It may be nil.
	Delayed func(error)
}

// pins returns the inodes that the leader pins for the transaction.
func (tx *Tx) pins(open []fs.Ino) []fs.Ino {
	inos := slices.Clip(open)
	for _, op := range tx.Ops {
		if create, ok := op.(*fs.Create); ok && create.Pin {
			inos = append(inos, create.Ino)
		}
	}
	return inos
}

// Outcome is what Commit has learned about a transaction.
type Outcome struct {
	Result *fs.TxResult // nil: Err says why there is none
	Err    error
	// InDoubt says that the leader may have received an attempt whose reply is missing. If there is
	// no Result, the outcome is unknown.
	InDoubt bool
}

// Commit sends a transaction, again and again with the same id, until it has an outcome, the
// session is over or ctx ends. The cache learns the result. If there is none although ctx has not
// ended, the error is ErrFenced, ErrAborted, or one like ErrTooLarge, which means that the
// transaction was not even proposed.
//
// Deprecated: Use CommitWith.
func (c *Client) Commit(ctx context.Context, tx *Tx) Outcome {
	return c.CommitWith(ctx, tx, metacall.CommitOptionsIn(tx.Leases))
}

// CommitWith is Commit with typed options.
func (c *Client) CommitWith(ctx context.Context, tx *Tx, opts metacall.CommitOptions) Outcome {
	commit := c.BeginCommit(tx, opts)
	defer commit.End()
	for wait := Backoff(); ; _ = wait.SleepOr(ctx, tx.Session.Over()) {
		o := commit.Try(ctx)
		switch {
		case !fs.MayRetry(o.Err):
			return o
		case tx.Session.Ended():
			o.Err = fmt.Errorf("commit %s: %w", tx.ID, fs.ErrFenced)
			return o
		case errors.Is(ctx.Err(), context.Canceled): // the caller has cancelled, whatever the last attempt returned
			o.Err = fmt.Errorf("%v: %w", o.Err, ctx.Err())
			return o
		case ctx.Err() != nil:
			o.Err = fs.Unavailable(o.Err)
			return o
		case tx.Delayed != nil:
			tx.Delayed(o.Err)
		}
	}
}

// PendingCommit is a transaction on its way to the leader, for a caller that decides itself whether to
// repeat it. One goroutine uses it.
type PendingCommit struct {
	c       *Client
	tx      *Tx
	opts    metacall.CommitOptions
	cached  cache.Commit
	began   time.Time
	inDoubt bool
}

// BeginCommit is called before a transaction is first sent. The caller must call End.
func (c *Client) BeginCommit(tx *Tx, opts metacall.CommitOptions) *PendingCommit {
	return &PendingCommit{c: c, tx: tx, opts: opts, cached: c.cache.BeginCommit(tx.Tx, tx.Applied), began: time.Now()}
}

// Try sends the transaction once, and waits for at most OpTimeout. The cache learns the result. If
// there is none, Try may be called again.
func (m *PendingCommit) Try(ctx context.Context) Outcome {
	result, sent, err := m.c.commitOnce(ctx, m.tx, m.cached, m.opts)
	if err != nil {
		m.inDoubt = m.inDoubt || sent && (fs.MayRetry(err) || errors.Is(err, fs.ErrUnavailable))
		return Outcome{Err: fmt.Errorf("commit %s: %w", m.tx.ID, err), InDoubt: m.inDoubt}
	}
	m.tx.Session.NoteCommitted(result.Index)
	if result.Err == fs.CodeOK {
		m.c.noteCommit(m.began)
	}
	return outcomeOf(result, m.inDoubt)
}

// End is called after the last Try.
func (m *PendingCommit) End() { m.c.Pins.Requested(m.tx.pins(m.opts.Open)...) }

// LastCommit returns when the newest transaction that is known to be committed was first sent. No
// change in such a transaction has a later ctime.
func (c *Client) LastCommit() fs.Time { return fs.Time(c.lastCommit.Load()) }

func (c *Client) noteCommit(sent time.Time) {
	for last := c.lastCommit.Load(); last < sent.UnixNano(); last = c.lastCommit.Load() {
		c.lastCommit.CompareAndSwap(last, sent.UnixNano())
	}
}

// commitOnce is one attempt. sent reports whether the transaction may have left this machine.
func (c *Client) commitOnce(ctx context.Context, tx *Tx, commit cache.Commit,
	opts metacall.CommitOptions) (result *fs.TxResult, sent bool, err error) {
	if err := c.cfg.Faults.At(tx.Failpoint + ".before"); err != nil {
		return nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	began := time.Now()
	result, _, err = request[*fs.TxResult]{
		call: metacall.Commit{Tx: tx.Tx, CommitOptions: opts},
		learn: func(a cache.Reply, result *fs.TxResult, err error) {
			switch {
			case err != nil:
			case result.Err == fs.CodeOK:
				a.LearnCommit(commit, withRemovals(tx.Ops, result), result)
				result.Results = result.Results[:len(tx.Ops)]
			case result.Failed >= 0 && result.Failed < len(tx.Ops):
				a.LearnRefusal(tx.Ops[result.Failed], result.Err)
			}
		},
	}.once(ctx, c, tx.Session)
	if err == nil {
		c.cache.Contention().Committed(time.Since(began))
		err = c.cfg.Faults.At(tx.Failpoint + ".after")
	}
	return result, true, err
}

// outcomeOf returns an error for the two refusals that concern the whole session or transaction.
func outcomeOf(result *fs.TxResult, inDoubt bool) Outcome {
	if result.Err == fs.CodeFenced || result.Err == fs.CodeAborted {
		return Outcome{Err: fs.FromCode(result.Err), InDoubt: inDoubt}
	}
	return Outcome{Result: result, InDoubt: inDoubt}
}

// withRemovals returns the operations of a committed transaction: those that were sent, and the
// removals of capabilities that the leader has added (fs.LeaseCall.Changed). It changes result to
// match the operations that were sent, with the attributes as they are after the removals.
func withRemovals(sent []fs.Op, result *fs.TxResult) []fs.Op {
	if len(result.Results) <= len(sent) {
		return sent
	}
	all := slices.Clone(sent)
	for _, removal := range result.Results[len(sent):] {
		all = append(all, &fs.Removexattr{Ino: removal.Attr.Ino, Name: fs.CapabilityXattr})
		for i := range sent {
			if r := &result.Results[i]; r.Attr.Ino == removal.Attr.Ino {
				r.Attr = removal.Attr
			}
		}
	}
	return all
}
