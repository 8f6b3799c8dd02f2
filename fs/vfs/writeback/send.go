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
	"dfs/fs/vfs/session"
)

// stagesMax returns how many blobs are stored at the same time: half of those that fit into the memory
// for unflushed data. The others are being filled or committed. Reads keep half of the calls that a
// mount may make to one node.
func stagesMax(dirtyMax int64) int64 { return min(max(dirtyMax/fs.BlobMax/2, 4), 32) }

// send runs the two-phase commit of one attempt: first PREPARE at the storage nodes, then the
// decision at the leader. staged is false if the first phase has failed.
func (c *committer) send(ctx context.Context, fl *flush, a *attempt) (o client.Outcome, staged bool) {
	id := fl.session.Begin()
	defer fl.session.End(id) // the transaction has an outcome or was never sent, or the session is over
	ctx = fs.WithRequestID(spans.Under(ctx, fl.parent), "tx-"+id.String())
	ctx, whole := spans.Begin(ctx, c.cfg.Tracer, "flush transaction", trace.SpanKindInternal)
	whole.Number("bytes", fl.bytes)
	defer func() { whole.End(o.Err) }()

	preparing, span := spans.Start(ctx, "prepare", trace.SpanKindInternal)
	blobs, err := c.prepare(preparing, fl, id, a.blob)
	span.End(err)
	if err != nil {
		return client.Outcome{Err: err}, false
	}
	if err = fl.awaitEarlier(ctx); err == nil && a.applied > 0 && fl.batch.Creates > 0 {
		err = c.cache.AwaitListed(ctx)
	}
	if err != nil {
		return client.Outcome{Err: err}, true
	}

	ctx, span = spans.Start(ctx, "decide", trace.SpanKindInternal)
	tx := fl.session.Tx(id, a.ops, blobs)
	tx.Actors = a.actors
	o = c.decide(ctx, &client.Tx{Tx: tx, Session: fl.session,
		Applied: a.applied, Failpoint: "flush.decide", Delayed: func(err error) { c.noteRetry(fl, err) }}, c.leasesFor(fl, a))
	span.End(o.Err)
	return o, true
}

// decide commits a transaction. After an error that is not final, such as a failure of the leader's
// disk, the transaction may be in the log. So decide repeats it with the same id.
func (c *committer) decide(ctx context.Context, tx *client.Tx, opts metacall.CommitOptions) client.Outcome {
	for wait := client.Backoff(); ; _ = wait.Sleep(ctx) {
		o := c.client.CommitWith(ctx, tx, opts)
		if o.Err == nil || isFinal(o.Err) || errors.Is(o.Err, fs.ErrAborted) || tx.Session.Ended() || ctx.Err() != nil {
			return o
		}
		tx.Delayed(o.Err)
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

// prepare stages a blob until enough storage nodes have voted yes. b may be nil.
func (c *committer) prepare(ctx context.Context, fl *flush, id fs.TxID, b *blob.Blob) ([]fs.BlobInfo, error) {
	if b == nil {
		return nil, nil
	}
	wait := client.Backoff()
	for try := 1; ; try++ {
		nodes, err := c.Stage(ctx, fl.session, id, b, try)
		switch {
		case err == nil:
			return []fs.BlobInfo{b.Info(nodes)}, nil
		case isFinal(err), errors.Is(err, fs.ErrCorrupt) && b.Check() != nil:
			return nil, err
		case fl.session.Ended():
			return nil, fs.ErrFenced
		case ctx.Err() != nil:
			return nil, err
		case fs.CodeOf(err) == fs.CodeNoSpace:
			if again := c.awaitSpace(ctx, fl, err); !again {
				return nil, err
			}
		default:
			c.noteRetry(fl, err)
			_ = wait.SleepOr(ctx, fl.session.Over())
		}
	}
}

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
