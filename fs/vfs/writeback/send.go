package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/spans"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// stagesMax returns how many blobs are stored at the same time: half of those that fit into the memory
// for unflushed data. The others are being filled or committed. Reads keep half of the calls that a
// mount may make to one node.
func stagesMax(dirtyMax int64) int64 { return min(max(dirtyMax/fs.BlobMax/2, 4), 32) }

// outcome is the result of sending an attempt once.
type outcome struct {
	result *fs.TxResult // nil: the state machine has not decided, or its decision is unknown
	err    error        // nil: the transaction is committed
	phase  phase        // of err
}

// begin builds the next attempt of a flush, and gives it a transaction id.
func (c *committer) begin(fl *flush) *attempt {
	a := c.build(fl)
	a.id = fl.session.Begin()
	return a
}

// end is called when the transaction has an outcome or was never sent, or the session is over.
func (a *attempt) end(s *session.Session) {
	if a.commit != nil {
		a.commit.End()
	}
	s.End(a.id)
}

// send tries the two-phase commit of an attempt once: PREPARE at the storage nodes, unless that has
// succeeded before, and then the decision at the leader.
func (c *committer) send(ctx context.Context, fl *flush, a *attempt) (o outcome) {
	ctx = fs.WithRequestID(spans.Under(ctx, fl.parent), "tx-"+a.id.String())
	ctx, whole := spans.Begin(ctx, c.cfg.Tracer, "flush transaction", trace.SpanKindInternal)
	whole.Number("bytes", fl.bytes)
	defer func() { whole.End(o.err) }()
	if a.commit == nil {
		if err := c.prepare(ctx, fl, a); err != nil {
			return outcome{err: err, phase: preparing}
		}
		if err := c.awaitTurn(ctx, fl, a); err != nil {
			return outcome{err: err, phase: deciding}
		}
		tx := fl.session.Tx(a.id, a.ops, a.staged)
		tx.Actors = a.actors
		redo.Mark(a.id, a.entries...)
		for _, p := range a.parts {
			if p.whole {
				redo.Mark(a.id, p.entries...)
			}
		}
		a.commit = c.client.BeginCommit(&client.Tx{Tx: tx, Session: fl.session, Applied: a.applied,
			Failpoint: "flush.decide"}, c.leasesFor(fl, a))
	}
	return a.decide(ctx)
}

// awaitTurn waits until the transaction of an attempt may be sent to the leader.
func (c *committer) awaitTurn(ctx context.Context, fl *flush, a *attempt) error {
	err := fl.awaitEarlier(ctx)
	if err == nil && a.applied > 0 && fl.batch.Creates > 0 {
		err = c.cache.AwaitListed(ctx)
	}
	return err
}

// decide sends the transaction to the leader once.
func (a *attempt) decide(ctx context.Context) outcome {
	ctx, span := spans.Start(ctx, "decide", trace.SpanKindInternal)
	o := a.commit.Try(ctx)
	span.End(o.Err)
	if o.Result == nil {
		return outcome{err: o.Err, phase: deciding}
	}
	return outcomeOf(o.Result, len(a.ops))
}

// outcomeOf returns the outcome of a decided transaction with so many operations.
func outcomeOf(r *fs.TxResult, ops int) outcome {
	switch {
	case r.Err == fs.CodeOK:
		return outcome{result: r}
	case r.Failed < ops:
		return outcome{r, fs.FromCode(r.Err), refusedOp}
	case r.Err == fs.CodeConflict:
		// A vote is void, or a node was added and more votes are needed. The leader's next event
		// brings the new list of nodes.
		return outcome{r, fmt.Errorf("too few votes count, the blob is staged anew: %w", fs.ErrConflict), refusedTx}
	default:
		return outcome{r, fmt.Errorf("the flush was refused: %w", fs.FromCode(r.Err)), refusedTx}
	}
}

// leasesFor describes to the leader the leases under which an attempt is sent.
func (c *committer) leasesFor(fl *flush, a *attempt) metacall.CommitOptions {
	// The step down to a shared lease does not wait for stores to a new mapping. The leader would then revoke
	// that lease for this attempt, and its release would wait for the attempt.
	lowered := slices.ContainsFunc(a.parts, func(p *attemptPart) bool {
		return p.n.HasHadStores() && c.cache.IsBecomingShared(p.n.ino)
	})
	call := metacall.CommitOptions{Stray: lowered || !c.cache.AllExclusive(journal.InosOf(a.ops...)...),
		Changed: a.losingCapabilities(), Compact: a.toCompact}
	call.Acknowledged = a.applied > 0 || slices.ContainsFunc(a.parts, func(p *attemptPart) bool { return !p.unreserved })
	if call.Stray { // data of a mapping goes to the leader before other mounts have dropped their pages
		for _, p := range a.parts {
			p.n.stalePages.Store(true)
		}
	}
	if a.applied > 0 {
		call.Want, call.Journal = fs.LeaseExclusive, true
		call.Open = slices.DeleteFunc(slices.Clone(fl.batch.Unnamed), func(ino fs.Ino) bool { return !c.client.Pins.IsHeld(ino) })
	}
	return call
}

// prepare tries once to get enough votes for the blob of an attempt, if it has one.
func (c *committer) prepare(ctx context.Context, fl *flush, a *attempt) (err error) {
	ctx, span := spans.Start(ctx, "prepare", trace.SpanKindInternal)
	defer func() { span.End(err) }()
	if a.blob == nil {
		return nil
	}
	a.tries++
	nodes, err := c.Stage(ctx, fl.session, a.id, a.blob, a.tries)
	if errors.Is(err, fs.ErrCorrupt) && a.blob.Check() != nil {
		return damagedBlob{err}
	}
	if err == nil {
		a.staged = []fs.BlobInfo{a.blob.Info(nodes)}
	}
	return err
}

// damagedBlob is the error for a blob that has changed in the memory of this mount. No node will accept it.
type damagedBlob struct{ error }

func (d damagedBlob) Unwrap() error { return d.error }

// Stage makes one attempt to store the blob of a transaction, and returns the nodes that have it.
// try counts the attempts from 1. At most stagesMax run at the same time.
func (c *committer) Stage(ctx context.Context, s *session.Session, id fs.TxID, b *blob.Blob,
	try int) (nodes []fs.NodeID, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("stage blob %s: %w", b.ID, err)
		}
	}()
	select {
	case c.stages <- struct{}{}:
		defer func() { <-c.stages }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := c.cfg.Faults.At("flush.prepare.before"); err != nil {
		return nil, err
	}
	ctx, done := c.uplink.Stage(ctx, len(b.Data), s.Replicas, try)
	nodes, err = c.cfg.Store.Stage(ctx, blob.Tx{ID: id, Epoch: s.Epoch}, b)
	if done(err); err != nil {
		return nil, err
	}
	return nodes, c.cfg.Faults.At("flush.prepare.after")
}
