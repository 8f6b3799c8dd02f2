package redo

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// The process after a crash serves all requests without a reply again. A receipt keeps it from
// making their changes twice. See DESIGN.md, "Interrupted calls".

// Request is the front end's number for a request that changes one thing. 0: the change gets no
// receipt.
type Request uint64

// Effect is what a request has done under an earlier process.
type Effect struct {
	Ino      fs.Ino // that it has created, named, moved or changed
	Replaced fs.Ino // by a rename
	Bytes    int    // that it has written
}

// errUnknown wraps no error of package fs, so programs get EIO.
var errUnknown = errors.New("the mount's process has died during this call, and its outcome is unknown")

// promise adds the receipt for an effect that is about to happen, as an item or in a transaction.
// It returns nil if there is nothing to confirm afterwards.
func (l *Log) promise(request Request, e Effect, item uint64, tx fs.TxID, op int) *ledger.Receipt {
	if request == 0 {
		return nil
	}
	l.receiptsMu.Lock()
	defer l.receiptsMu.Unlock()
	if earlier := l.receipts[request]; earlier != nil {
		earlier.IsUnknown.Store(true)
		return nil
	}
	r := l.ledger.Receipts.Reserve()
	r.Ino, r.Replaced, r.Bytes, r.TxSession, r.Op = e.Ino, e.Replaced, uint64(e.Bytes), tx.Session, uint32(op)
	r.Item.Store(item)
	r.TxSeq.Store(tx.Seq)
	r.IsUnknown.Store(false)
	l.ledger.Receipts.Publish(r, uint64(request))
	l.receipts[request] = r
	return r
}

// Sending is called before the leader is asked to decide a transaction for a request. The caller
// calls decided with the result if the outcome is known, before the session ends the transaction;
// nil: it is aborted.
func (l *Log) Sending(request Request, tx *fs.Tx) (decided func(*fs.TxResult)) {
	op := slices.IndexFunc(tx.Ops, func(op fs.Op) bool { return len(op.Effects().Changes) > 0 })
	if l == nil || op < 0 {
		return func(*fs.TxResult) {}
	}
	var e Effect
	if write, is := tx.Ops[op].(*fs.Write); is {
		e.Bytes = int(write.Extents[0].Len)
	}
	r := l.promise(request, e, 0, tx.ID, op)
	return func(result *fs.TxResult) { l.settle(r, result) }
}

// settle records the result of a receipt's transaction. Either may be nil.
func (l *Log) settle(r *ledger.Receipt, result *fs.TxResult) {
	switch {
	case r == nil:
	case result == nil || result.Err != fs.CodeOK:
		l.Answered(Request(r.Request))
	default:
		r.Ino, r.Replaced = result.Results[r.Op].Attr.Ino, result.Results[r.Op].Replaced.Ino
		r.TxSeq.Store(0)
	}
}

// Answered removes the receipt of a request, after its reply.
func (l *Log) Answered(request Request) {
	if l == nil {
		return
	}
	l.receiptsMu.Lock()
	defer l.receiptsMu.Unlock()
	l.ledger.Receipts.Remove(l.receipts[request])
	delete(l.receipts, request)
}

// inheritReceipts keeps the receipts of the requests that have taken effect, or may have. The
// backlog is complete.
func (l *Log) inheritReceipts() {
	items := map[uint64]bool{0: true}
	for _, e := range l.backlog {
		items[e.item.Number()] = true
	}
	for _, r := range l.ledger.Receipts.Inherited() {
		if !items[r.Item.Load()] {
			l.ledger.Receipts.Remove(r)
			continue
		}
		r.Item.Store(0)
		l.receipts[Request(r.Request)], l.lastInherited = r, max(l.lastInherited, Request(r.Request))
	}
}

// Requests returns the requests that have receipts.
func (l *Log) Requests() []Request {
	l.receiptsMu.Lock()
	defer l.receiptsMu.Unlock()
	return slices.Sorted(maps.Keys(l.receipts))
}

// ResolveReceipts finds out what has become of the transactions that the process before has sent
// for requests. It is called before the session commits anything, because the cluster deletes their
// results then.
func (l *Log) ResolveReceipts(ctx context.Context, cluster Cluster) error {
	for _, request := range l.Requests() {
		id := l.txOf(request)
		if request > l.lastInherited || id.Seq == 0 || id.Session != cluster.Session().ID {
			continue
		}
		result, err := cluster.Abort(ctx, id)
		if err != nil {
			return err
		}
		l.receiptsMu.Lock()
		r := l.receipts[request] // its program may have been killed meanwhile
		if r != nil && result != nil {
			l.settle(r, result)
		}
		l.receiptsMu.Unlock()
		if result == nil {
			l.Answered(request)
		}
	}
	return nil
}

func (l *Log) txOf(request Request) fs.TxID {
	l.receiptsMu.Lock()
	defer l.receiptsMu.Unlock()
	if r := l.receipts[request]; r != nil {
		return fs.TxID{Session: r.TxSession, Seq: r.TxSeq.Load()}
	}
	return fs.TxID{}
}

// MayBeRepeated reports whether an earlier process may have served a request.
func (l *Log) MayBeRepeated(request Request) bool {
	return l != nil && request != 0 && request <= l.lastInherited
}

// EffectOf returns what an earlier process has done for a request, or nil. The backlog must be
// delivered.
func (l *Log) EffectOf(request Request) (*Effect, error) {
	l.receiptsMu.Lock()
	defer l.receiptsMu.Unlock()
	switch r := l.receipts[request]; {
	case r == nil:
		return nil, nil
	case r.TxSeq.Load() != 0 || r.IsUnknown.Load():
		return nil, errUnknown
	default:
		return &Effect{Ino: r.Ino, Replaced: r.Replaced, Bytes: int(r.Bytes)}, nil
	}
}
