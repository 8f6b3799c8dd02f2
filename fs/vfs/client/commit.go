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
	// Delayed is called with the reason before each further attempt. It may be nil.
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
func (c *Client) Commit(ctx context.Context, tx *Tx) Outcome {
	return c.CommitWith(ctx, tx, metacall.CommitOptionsIn(tx.Leases))
}

// CommitWith is Commit with typed options.
func (c *Client) CommitWith(ctx context.Context, tx *Tx, opts metacall.CommitOptions) Outcome {
	defer c.Pins.Requested(tx.pins(opts.Open)...)
	var o Outcome
	commit, began := c.cache.BeginCommit(tx.Tx, tx.Applied), time.Now()
	for wait := Backoff(); ; _ = wait.SleepOr(ctx, tx.Session.Over()) {
		result, sent, err := c.commitOnce(ctx, tx, commit, opts)
		if err == nil {
			tx.Session.NoteCommitted(result.Index)
			if result.Err == fs.CodeOK {
				c.noteCommit(began)
			}
			return outcomeOf(result, o.InDoubt)
		}
		o.InDoubt = o.InDoubt || sent && (fs.MayRetry(err) || errors.Is(err, fs.ErrUnavailable))
		o.Err = fmt.Errorf("commit %s: %w", tx.ID, err)
		switch {
		case !fs.MayRetry(err):
			return o
		case tx.Session.Ended():
			o.Err = fmt.Errorf("commit %s: %w", tx.ID, fs.ErrFenced)
			return o
		case errors.Is(ctx.Err(), context.Canceled): // the caller has cancelled, whatever the last attempt returned
			o.Err = fmt.Errorf("commit %s (%v): %w", tx.ID, err, ctx.Err())
			return o
		case ctx.Err() != nil:
			o.Err = fs.Unavailable(o.Err)
			return o
		case tx.Delayed != nil:
			tx.Delayed(o.Err)
		}
	}
}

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
