package writeback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/client"
)

// retryRule says what a flush does after a failure.
type retryRule uint8

const (
	sameID retryRule = iota // send the attempt again, with its transaction id and its blob
	newID                   // build a new attempt; the old one will never be committed
	final                   // drop the data or the operations that the failure is about
)

// phase says where an attempt has failed.
type phase uint8

const (
	preparing phase = iota // at the storage nodes; the leader has not seen the transaction
	deciding               // on the way to a decision; the transaction may be in the log
	refusedTx              // in the state machine, for the whole transaction
	refusedOp              // in the state machine, for one operation
	phases
)

// retryRules says for each failure of a flush whether the flush is repeated, and under which id.
//
//   - A transaction that may be in the log keeps its id. Under a new one it could be applied twice.
//   - A final failure drops acknowledged data. So a failure is final only if each later attempt would
//     meet it, too.
var retryRules = []struct {
	codes []fs.Code // nil: all others
	in    [phases]retryRule
}{
	// The columns are preparing, deciding, refusedTx and refusedOp.

	// These are about the request or its session.
	{[]fs.Code{fs.CodeFenced, fs.CodePermission, fs.CodeAccess, fs.CodeReadOnly, fs.CodeQuota, fs.CodeCrossDevice,
		fs.CodeNotExist, fs.CodeStale, fs.CodeInvalid, fs.CodeTooLarge, fs.CodeNotSupported},
		[...]retryRule{final, final, final, final}},
	// A smaller attempt may succeed.
	{[]fs.Code{fs.CodeTooManyExtents}, [...]retryRule{final, final, final, newID}},
	// The log has an entry that rules the transaction out.
	{[]fs.Code{fs.CodeAborted}, [...]retryRule{newID, newID, newID, newID}},
	// Any other may be the fault of one node, or may pass. A refusal is stored under its id.
	{nil, [...]retryRule{sameID, sameID, newID, final}},
}

func retryRuleOf(err error, p phase) retryRule {
	if _, ok := errors.AsType[damagedBlob](err); ok {
		return final
	}
	code, row := fs.CodeOf(err), 0
	for retryRules[row].codes != nil && !slices.Contains(retryRules[row].codes, code) {
		row++
	}
	return retryRules[row].in[p]
}

// commitFlush sends attempts until every part and operation of a flush is committed or dropped. An
// error applies to the whole rest of the flush. No other loop of the mount repeats a flush.
func (c *committer) commitFlush(ctx context.Context, fl *flush) (err error) {
	if fl.session == nil {
		if fl.session, err = c.client.AwaitSession(ctx); err != nil {
			return err
		}
	}
	ctx, stop := fl.session.During(ctx)
	defer stop()
	var a *attempt // nil between two attempts
	for wait := client.Backoff(); err == nil && (a != nil || len(fl.parts)+len(c.journal.opsOf(fl)) > 0); {
		if a == nil {
			a = c.begin(fl)
		}
		a.sentAt = time.Now()
		o := c.send(ctx, fl, a)
		if o.needs(ctx, fl, sameID) && c.prepareRetry(ctx, fl, a, o, &wait) {
			continue
		}
		if o.err == nil { // before end, which lets the cluster forget the result
			c.recordCommit(fl, a, o.result)
		}
		a.end(fl.session)
		switch {
		case o.err == nil:
		case o.needs(ctx, fl, newID) && c.prepareRetry(ctx, fl, a, o, &wait):
		case errors.Is(o.err, fs.ErrQuota) && ctx.Err() == nil && !c.mayDrop(fl):
			c.awaitQuota(ctx, fl, a.sentAt, o.err)
		default:
			err = c.dropFailed(ctx, fl, a, o)
		}
		a = nil
	}
	return err
}

// needs reports whether an outcome is a failure for which retryRules has a rule. Without a decision,
// nothing is repeated once the session or the mount has ended.
func (o outcome) needs(ctx context.Context, fl *flush, rule retryRule) bool {
	isOver := o.result == nil && (fl.session.Ended() || ctx.Err() != nil)
	return o.err != nil && !isOver && retryRuleOf(o.err, o.phase) == rule
}

// prepareRetry waits, or makes the next attempt smaller. It returns false if the flush cannot be
// divided any further, or must give up for lack of space; see "No space" in DESIGN.md.
func (c *committer) prepareRetry(ctx context.Context, fl *flush, a *attempt, o outcome, wait *retry.Backoff) bool {
	switch code := fs.CodeOf(o.err); {
	case code == fs.CodeTooManyExtents:
		return o.result.Failed >= a.applied && fl.divide(a) // the journal's operations stay together
	case code == fs.CodeNoSpace && o.phase != deciding: // a transaction that may be in the log never gives up
		return c.awaitSpace(ctx, fl, a.sentAt, o.err)
	case code == fs.CodeNoXattr && o.phase == refusedTx:
		// Another client has removed the capabilities first. The leader will not add their removal
		// to the next attempt.
	default:
		c.noteRetry(fl, o.err)
		_ = wait.Sleep(ctx) // if ctx has ended, the next try fails
	}
	return true
}

// dropFailed drops what a final failure is about. It returns nil if the rest of the flush goes on.
func (c *committer) dropFailed(ctx context.Context, fl *flush, a *attempt, o outcome) error {
	code := fs.CodeOf(o.err)
	isOver := code == fs.CodeFenced || fl.session.Ended() || ctx.Err() != nil || code == fs.CodePermission && o.result == nil
	if !isOver && code != fs.CodeNotExist && (code != fs.CodeNoSpace || o.phase == refusedOp) { // see giveUp
		c.rescueRefused(fl, o.err)
	}
	switch {
	case o.phase == refusedOp:
		c.dropRefused(fl, a, o.result)
		return nil
	case o.phase == refusedTx && code == fs.CodeNoSpace:
		return c.giveUp(fl, o.err)
	case o.phase == refusedTx:
		return o.err
	case errors.Is(o.err, fs.ErrFenced), fl.session.Ended():
		c.client.Fenced(fl.session)
		return fs.ErrFenced
	case code == fs.CodePermission:
		// The session belongs to a certificate that was replaced by one with another name.
		c.client.Fenced(fl.session)
		return fmt.Errorf("%w: %v", fs.ErrFenced, o.err)
	case o.phase == preparing && ctx.Err() == nil:
		return c.failBlob(fl, a, o.err)
	}
	return o.err
}

// noteRetry logs why fl is retried, and keeps the cause for callers that time out waiting for fl.
func (c *committer) noteRetry(fl *flush, cause error) {
	fl.mu.Lock()
	level := slog.LevelDebug
	if fl.retryErr == nil { // one warning for each flush is enough
		level = slog.LevelWarn
		c.retrying.Add(1)
	}
	fl.retryErr = cause
	fl.mu.Unlock()
	c.log.Log(c.life, level, "a flush fails and is tried again", "bytes", fl.bytes, "err", cause)
}

// IsRetrying reports whether a flush has failed, and is being tried again.
func (c *committer) IsRetrying() bool { return c.retrying.Load() > 0 }
