package state

import (
	"errors"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// applyTx executes a transaction. If the transaction was decided before, it returns the stored
// result instead.
func applyTx(kv KV, c *change, tx *fs.Tx) (Reply, error) {
	session, found, err := c.findResult(tx.ID, tx.Epoch)
	if err != nil || found != nil {
		return Reply{Tx: found}, err
	}
	if err := session.checkWritable(); err != nil {
		return Reply{}, err
	}
	result := &fs.TxResult{Index: c.index}
	result.Results, result.Failed, err = c.applyOps(session, tx)
	if refused, ok := errors.AsType[refusal](err); ok {
		result = &fs.TxResult{Err: refused.sentinel.Code, Failed: result.Failed, Index: c.index}
		// discard what the transaction has changed so far
		if c, err = newChange(kv, c.index); err != nil {
			return Reply{}, err
		}
	}
	if err != nil {
		return Reply{}, err
	}
	if err := c.storeResult(tx.ID, result); err != nil {
		return Reply{}, err
	}
	return Reply{Tx: result}, c.commit(kv, c.raiseDone(session, min(tx.Done, tx.ID.Seq)))
}

// applyAbort aborts a transaction, unless it is already decided.
func applyAbort(kv KV, c *change, m *command.Abort) (Reply, error) {
	session, found, err := c.findResult(m.Tx, m.Epoch)
	if err != nil || found != nil {
		return Reply{Tx: found}, err
	}
	if err := session.checkWritable(); err != nil { // a read-only session has no transactions
		return Reply{}, err
	}
	result := &fs.TxResult{Err: fs.CodeAborted, Index: c.index}
	return Reply{Tx: result}, c.commit(kv, c.storeResult(m.Tx, result))
}

// findResult checks the session and returns the stored result of the transaction, or nil if it is
// undecided. It refuses with ErrStale if the result has been deleted.
func (c *change) findResult(tx fs.TxID, epoch fs.Epoch) (*SessionRecord, *fs.TxResult, error) {
	session, err := c.session(tx.Session, epoch)
	if err != nil {
		return nil, nil, err
	}
	found, err := readResult(c.kv, tx)
	if err != nil || found != nil {
		return session, found, err
	}
	if tx.Seq < session.Done {
		return nil, nil, refuse(fs.ErrStale)
	}
	return session, nil, nil
}

func readResult(r Reader, tx fs.TxID) (*fs.TxResult, error) {
	var a storedResult
	ok, err := get(r, resultKey(tx.Session, tx.Seq), &a)
	if err != nil || !ok {
		return nil, err
	}
	result, err := command.DecodeResult(a.result)
	if err != nil {
		return nil, corrupt("decode the stored result of transaction %v: %v", tx, err)
	}
	return result, nil
}

func (c *change) storeResult(tx fs.TxID, result *fs.TxResult) error {
	return c.kv.Set(resultKey(tx.Session, tx.Seq), encode(&storedResult{command.EncodeResult(result)}))
}

// raiseDone raises the session's Done and deletes the results below it. A refused transaction does
// this too: otherwise a session whose transactions are all refused would collect results without
// bound.
func (c *change) raiseDone(session *SessionRecord, done uint64) error {
	if done <= session.Done {
		return nil
	}
	if err := c.deleteResults(session.ID, session.Done, done); err != nil {
		return err
	}
	session.Done = done
	return c.kv.Set(sessionKey(session.ID), encode(session))
}

// resultsLookedUpMax is up to how many results are looked up one by one. Usually a transaction
// deletes only the result of the one before, and a scan costs several times as much as a lookup.
const resultsLookedUpMax = 4

// deleteResults deletes the results of a session's transactions in [from, to).
func (c *change) deleteResults(s fs.SessionID, from, to uint64) error {
	if to-from > resultsLookedUpMax {
		return c.deleteRange(resultKey(s, from), resultKey(s, to))
	}
	for seq := from; seq < to; seq++ {
		key := resultKey(s, seq)
		value, err := c.kv.Get(key)
		if value != nil && err == nil {
			err = c.kv.Delete(key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteRange deletes the keys in [from, to).
func (c *change) deleteRange(from, to []byte) error {
	var keys [][]byte
	err := c.kv.Scan(from, to, func(key, _ []byte) bool {
		keys = append(keys, append([]byte(nil), key...))
		return true
	})
	for _, key := range keys {
		if err == nil {
			err = c.kv.Delete(key)
		}
	}
	return err
}

// applyOps registers the blobs and executes the operations in order. If an operation is refused, it
// returns the operation's index. The index is len(tx.Ops) if the transaction was refused for
// another reason.
func (c *change) applyOps(s *SessionRecord, tx *fs.Tx) ([]fs.Result, int, error) {
	none := len(tx.Ops)
	if none > fs.TxOpsMax {
		return nil, none, refuse(fs.ErrTooLarge)
	}
	for i := range tx.Blobs {
		if err := c.register(tx, &tx.Blobs[i]); err != nil {
			return nil, none, err
		}
	}
	results := make([]fs.Result, 0, none)
	for n, op := range tx.Ops {
		if err := c.checkScope(s, op); err != nil {
			return nil, n, err
		}
		touched, err := c.applyOp(s, op)
		if err == nil {
			err = c.chargeTouched()
		}
		if err == nil {
			err = c.checkLimits()
		}
		if err != nil {
			return nil, n, err
		}
		c.bumpVersions()
		results = append(results, s.hideParents(touched.result()))
	}
	return results, 0, nil
}

// opResult holds the inodes that an operation changed or found; each may be nil.
type opResult struct {
	inode, parent, replaced *inode
	n                       uint64
}

func (a opResult) result() fs.Result {
	r := fs.Result{N: a.n}
	for _, p := range []struct {
		from *inode
		to   *fs.Attr
	}{{a.inode, &r.Attr}, {a.parent, &r.Parent}, {a.replaced, &r.Replaced}} {
		if p.from != nil {
			*p.to = p.from.Attr
		}
	}
	return r
}

func (c *change) applyOp(s *SessionRecord, op fs.Op) (opResult, error) {
	// partial: the other operations need only the records of the tree
	switch o := op.(type) {
	case *fs.UpdateAtime:
		return c.access(s, o)
	case *fs.Remap:
		return c.remap(o)
	case *fs.Clone:
		if s, _ := o.Src.Snapshot(); s != 0 {
			return c.cloneFromSnapshot(o)
		}
	}
	home := fs.Ino(0)
	if s.bound() {
		home = s.Root
	}
	return c.namespace.apply(op, home)
}

// check verifies that an inode still has a given Version. It changes nothing.
func (ns *namespace) check(o *fs.Check) (opResult, error) {
	i, err := ns.inode(o.Ino)
	if err != nil {
		return opResult{}, err
	}
	if i == nil || i.Version != o.Version {
		return opResult{}, refuse(fs.ErrConflict)
	}
	return opResult{inode: i}, nil
}
