package machine

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// findResult checks the session and returns the stored result of the transaction, or nil if it is
// undecided. It refuses with ErrStale if the result has been deleted.
func (c *sessionTable) findResult(tx fs.TxID, epoch fs.Epoch) (*record.SessionRecord, *fs.TxResult, error) {
	session, err := c.session(tx.Session, epoch)
	if err != nil {
		return nil, nil, err
	}
	found, err := record.ReadResult(c.KV, tx)
	if err != nil || found != nil {
		return session, found, err
	}
	if tx.Seq < session.Done {
		return nil, nil, record.Refuse(fs.ErrStale)
	}
	return session, nil, nil
}

func (c *sessionTable) storeResult(tx fs.TxID, result *fs.TxResult) error {
	r := &record.StoredResult{Result: command.EncodeResult(result)}
	return c.Put(record.ResultKey(tx.Session, tx.Seq), r)
}

// raiseDone raises the session's Done and deletes the results below it. A refused transaction does
// this too: otherwise a session whose transactions are all refused would collect results without
// bound.
func (c *sessionTable) raiseDone(session *record.SessionRecord, done uint64) error {
	if done <= session.Done {
		return nil
	}
	if err := c.deleteResults(session.ID, session.Done, done); err != nil {
		return err
	}
	session.Done = done
	return c.Put(record.SessionKey(session.ID), session)
}

// resultsLookedUpMax is up to how many results are looked up one by one. Usually a transaction
// deletes only the result of the one before, and a scan costs several times as much as a lookup.
const resultsLookedUpMax = 4

// deleteResults deletes the results of a session's transactions in [from, to).
func (c *sessionTable) deleteResults(s fs.SessionID, from, to uint64) error {
	if to-from > resultsLookedUpMax {
		return c.deleteRange(record.ResultKey(s, from), record.ResultKey(s, to))
	}
	for seq := from; seq < to; seq++ {
		key := record.ResultKey(s, seq)
		value, err := c.KV.Get(key)
		if value != nil && err == nil {
			err = c.KV.Delete(key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sessionsRemembered is for how many of the newest sessions the last commits are kept.
const sessionsRemembered = 1 << 16

// retireResults deletes the results of a session that ends, and notes which of them were commits.
// Its mount may have got no replies, and must not make these changes again under the next session.
func (c *sessionTable) retireResults(s fs.SessionID) error {
	var committed []fs.TxID
	prefix := record.Key1(record.KeyResult, uint64(s))
	err := record.EachResult(c.KV, s, func(id fs.TxID, r *fs.TxResult) {
		if r.Err == fs.CodeOK && c.n.Level >= record.LevelLastCommits {
			committed = append(committed, id)
		}
	})
	for i := 0; i < len(committed) && err == nil; i++ {
		err = c.Put(record.CommittedKey(committed[i]), &record.Empty{})
	}
	if err == nil && len(committed) > 0 && c.n.NextSession > sessionsRemembered {
		oldest := fs.TxID{Session: c.n.NextSession - sessionsRemembered}
		err = c.deleteRange(record.CommittedKey(fs.TxID{}), record.CommittedKey(oldest))
	}
	if err != nil {
		return err
	}
	return c.deleteRange(prefix, record.PrefixEnd(prefix))
}
