package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/flushes"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// Commit implements fs.Committer.
func (l *Leader) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	m := committer{l, metacall.CommitOf(ctx, tx).CommitOptions}
	level := l.sessions.level.Load()
	cmd := m.commandFor(tx, level)
	if err := state.CheckKnown(cmd, l.level); err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	result, err := metacall.Serve(ctx, l.term, func(fs.Session) (*fs.TxResult, metacall.Grant, error) {
		result, born, err := m.commit(ctx, tx, encodedTx{state.EncodeCommand(cmd, level), level})
		return result, metacall.Grant{Leases: born}, err
	})
	if err == nil && result.Err == fs.CodeQuota && !m.opts.Acknowledged {
		defer l.sessions.extendUntil(tx.ID.Session)()
		l.freeQuotas(ctx)
	}
	if err == nil && result.Err == fs.CodeOK && l.cfg.Backlog != nil {
		for _, op := range tx.Ops {
			if w, ok := op.(*fs.Write); ok && slices.Contains(m.opts.Compact, w.Ino) {
				l.cfg.Backlog.Add(w)
			}
		}
	}
	return result, err
}

// encodedTx is a transaction, encoded for one feature level. The level may have risen since.
type encodedTx struct {
	data  []byte
	level uint64
}

// lacksVotes reports whether the encoding has dropped tx.StagedAfter. Without that field, the state
// machine cannot detect that a node has lost the transaction's blobs.
func (e encodedTx) lacksVotes(tx *fs.Tx) bool {
	return tx.StagedAfter != 0 && e.level < state.LevelVoidVotes
}

// commandFor returns a transaction's command, without the fields that need a higher feature level.
func (m committer) commandFor(tx *fs.Tx, level uint64) *command.Tx {
	cmd := &command.Tx{Tx: *tx, Acknowledged: m.opts.Acknowledged && level >= state.LevelOverdraft}
	if level < state.LevelVoidVotes {
		cmd.StagedAfter = 0
	}
	if level < state.LevelActors {
		cmd.Actors = nil
	}
	if level < state.LevelTrashOwners {
		cmd.Actors = cmd.Actors.WithoutProcesses()
	}
	return cmd
}

// Abort implements fs.Committer.
func (l *Leader) Abort(ctx context.Context, epoch fs.Epoch, tx fs.TxID) (*fs.TxResult, error) {
	if epoch == 0 {
		return readValue(ctx, l, func(v *readView) (*fs.TxResult, error) {
			if was, err := v.WasCommittedLast(tx); was || err != nil {
				return &fs.TxResult{}, err
			}
			return &fs.TxResult{Err: fs.CodeAborted}, nil
		})
	}
	if err := l.mayUse(ctx, fs.Session{ID: tx.Session, Epoch: epoch}); err != nil {
		return nil, fmt.Errorf("abort: %w", err)
	}
	o := l.propose(ctx, &command.Abort{Tx: tx, Epoch: epoch}, nil)
	if o.Err != nil {
		return nil, fmt.Errorf("abort: %w", o.Err)
	}
	return decision(&o.Answer)
}

// decision returns the result of a transaction.
func decision(reply *state.Reply) (*fs.TxResult, error) {
	if err := fs.FromCode(reply.Err); err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	if reply.Tx == nil {
		return nil, fmt.Errorf("commit: the state machine gave no result: %w", fs.ErrInternal)
	}
	return reply.Tx, nil
}

// committer takes a transaction through pins, space for the log and leases to its decision.
type committer struct {
	l    *Leader
	opts metacall.CommitOptions
}

// commit decides a transaction. It first pins the inodes that the transaction creates with Pin,
// even if it may be a repetition: an earlier leader may have decided it, whose reply was lost.
// It returns the leases on the created inodes, too.
func (m committer) commit(ctx context.Context, tx *fs.Tx, encoded encodedTx) (*fs.TxResult, []fs.Lease, error) {
	session := fs.Session{ID: tx.ID.Session, Epoch: tx.Epoch}
	e, err := m.l.ownSession(ctx, session)
	if err = cmp.Or(err, m.l.sessions.checkActive(session.ID)); err != nil {
		return nil, nil, fmt.Errorf("commit: %w", err)
	}
	if e.ReadOnly { // the state machine would say so only after the leases are revoked
		return nil, nil, fmt.Errorf("commit: %w", fs.ErrReadOnly)
	}
	if op, found := m.l.findOutsideOp(e.Session, tx); found {
		result, err := m.refuse(ctx, tx, fs.CodeAccess, op)
		return result, nil, err
	}
	if holdsSnapshot(tx) {
		end, err := m.l.flushes.Await(ctx, flushes.Request{Tx: tx.ID})
		defer end()
		if err != nil {
			return nil, nil, fmt.Errorf("commit: flush the mounts for a snapshot: %w", err)
		}
		var resume func()
		if ctx, resume, err = m.l.pauseWriters(ctx); err != nil {
			return nil, nil, fmt.Errorf("commit: pause the mounts for a snapshot: %w", err)
		}
		defer resume()
	}
	release, err := m.l.claimAnnounced(ctx, e.Session, tx)
	defer release()
	if errors.Is(err, fs.ErrBusy) {
		result, err := m.refuse(ctx, tx, fs.CodeBusy, 0)
		return result, nil, err
	}
	if err != nil {
		return nil, nil, fmt.Errorf("commit: %w", err)
	}
	fresh, err := m.pinCreated(ctx, e.Session, createdPinned(tx))
	if err == nil { // these stay pinned, whatever the outcome is
		_, err = m.pinCreated(ctx, e.Session, m.opts.Open)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("commit: pin the inodes that the session has open: %w", err)
	}
	var result *fs.TxResult
	var born []fs.Lease
	if kind := growthOf(tx); kind != fs.AddsNothing {
		if m.opts.Journal { // programs were told that these operations have succeeded
			kind = fs.AddsAcceptedData
		}
		err = m.l.logSpace.reserve(ctx, kind, len(encoded.data))
	}
	switch {
	case err == nil:
		result, born, err = m.decide(ctx, tx, encoded, e.Squash)
	case errors.Is(err, fs.ErrNoSpace):
		m.l.logger.Debug("a transaction is refused", "tx", tx.ID.String(), "err", err)
		result, err = m.refuse(ctx, tx, fs.CodeNoSpace, len(tx.Ops))
	default:
		err = fmt.Errorf("commit: %w", err)
	}
	if err == nil && result.Err != fs.CodeOK {
		m.l.sessions.pins.unpinRefused(session, fresh)
	}
	return result, born, err
}

func holdsSnapshot(tx *fs.Tx) (holds bool) {
	if len(tx.Ops) > 0 {
		_, holds = tx.Ops[0].(*fs.HoldSnapshot)
	}
	return holds
}

// pinCreated pins inodes that a transaction is about to create, and returns those that were not
// pinned before.
func (m committer) pinCreated(ctx context.Context, s fs.Session, created []fs.Ino) ([]fs.Ino, error) {
	if len(created) == 0 {
		return nil, nil
	}
	created, err := m.l.pinnable(ctx, s, created) // of the others, the transaction will be refused
	if err != nil {
		return nil, err
	}
	return m.l.sessions.pins.pinCreated(ctx, s, created)
}

// createdPinned lists the inodes that a transaction creates with Pin.
func createdPinned(tx *fs.Tx) (list []fs.Ino) {
	for _, op := range tx.Ops {
		if c, ok := op.(*fs.Create); ok && c.Pin {
			list = append(list, c.Ino)
		}
	}
	return list
}

// decide proposes a transaction after other sessions have released their leases on all that it
// changes. The transaction is applied in this term or not at all, because a later leader may grant
// these leases again. It keeps them from being granted until its outcome is known, even if the
// caller has given up.
func (m committer) decide(ctx context.Context, tx *fs.Tx, draft encodedTx, squash fs.Squash) (*fs.TxResult, []fs.Lease, error) {
	waitCtx, endWait := m.limitWait(ctx, len(draft.data))
	work, err := m.beginDrained(waitCtx, tx, nil)
	endWait()
	if err != nil {
		return nil, nil, fmt.Errorf("commit: %w", err)
	}
	if draft.lacksVotes(tx) {
		if err := m.l.levelHolds.Acquire(ctx, 1); err != nil {
			work.End(false)
			return nil, nil, fmt.Errorf("commit: wait for the new feature level: %w", context.Cause(ctx))
		}
		defer m.l.levelHolds.Release(1)
	}
	encoded, err := m.encodeForLog(ctx, tx, draft, m.changedFiles(tx, squash))
	if err == nil {
		err = m.l.votes.Begin(tx)
	}
	if err != nil {
		work.End(false)
		return nil, nil, fmt.Errorf("commit: %w", err)
	}
	// A session that has applied the transaction to its own records keeps the leases even if an
	// earlier attempt has carried it out: nobody else could reach the inodes since.
	created := func(a *Outcome) bool { return a.carriedOut() || m.opts.Journal && a.succeeded() }
	a, refusal := m.propose(ctx, tx, encoded, func(a Outcome) {
		m.l.votes.End(tx, a.Err != nil || a.carriedOut())
		work.End(created(&a))
	})
	if refusal != nil {
		m.l.votes.End(tx, false)
		work.End(false)
		result, err := m.refuse(ctx, tx, fs.CodeOf(refusal), len(tx.Ops))
		return result, nil, err
	}
	if a.Err != nil {
		return nil, nil, fmt.Errorf("commit: %w", a.Err)
	}
	if a.Answer.Err == fs.CodeBusy {
		m.l.sessions.excuseDelay(tx.ID.Session)
		return nil, nil, fmt.Errorf("commit: wait until the data of a truncated file is freed: %w", fs.ErrStillFlushing)
	}
	result, err := decision(&a.Answer)
	if err != nil {
		return nil, nil, err
	}
	if a.carriedOut() && len(tx.Blobs) > 0 {
		m.l.recent.add(tx.Blobs)
	}
	if created(&a) {
		return result, work.Born(), nil
	}
	return result, nil, nil
}

// Limits of transactions that wait for leases.
const (
	smallTxBytes   = 1 << 10     // up to this size, they always wait until their deadline
	longWaitsBytes = 1 << 20     // of all others that do so; a larger one counts as this much
	shortWait      = time.Second // for the rest; their callers try again
)

// limitWait returns the context in which a transaction of so many bytes waits for leases. Meanwhile it
// holds memory of the RPC server, which the flush that it waits for may need (cluster/DESIGN.md).
func (m committer) limitWait(ctx context.Context, bytes int) (_ context.Context, end func()) {
	if bytes <= smallTxBytes {
		return ctx, func() {}
	}
	weight := int64(min(bytes, longWaitsBytes))
	mayWaitLong := m.l.longWaits.TryAcquire(weight)
	if !mayWaitLong {
		return WithTimeout(ctx, shortWait)
	}
	return ctx, func() { m.l.longWaits.Release(weight) }
}

// changedFiles returns the files that lose their capabilities by a transaction: those that the caller
// names, or all whose data it changes if the caller may not act as root.
func (m committer) changedFiles(tx *fs.Tx, squash fs.Squash) (list []fs.Ino) {
	if !squash.On() {
		return m.opts.Changed
	}
	for _, op := range tx.Ops {
		if ino := fs.Changed(op); ino != 0 {
			list = append(list, ino)
		}
	}
	return list
}

// encodeForLog returns the bytes to propose. It adds the removal of the file capabilities of the
// changed files. It also adds the check of the votes if the cluster has just reached that level.
func (m committer) encodeForLog(ctx context.Context, tx *fs.Tx, draft encodedTx, changed []fs.Ino) ([]byte, error) {
	encoded := draft.data
	if len(changed) == 0 && !draft.lacksVotes(tx) {
		return encoded, nil
	}
	err := m.l.local(func(s *readView) (err error) {
		level := draft.level
		if level < state.LevelVoidVotes {
			level, err = s.Level()
		}
		if err != nil {
			return err
		}
		more, err := leases.WithoutCapabilities(tx, changed, s)
		if err == nil && (more != tx || level != draft.level) {
			encoded = state.EncodeCommand(m.commandFor(more, level), level)
		}
		return err
	})
	return encoded, err
}

// begin waits until a transaction may be proposed. The lease manager locks the names in it, so the
// local state shows what they mean: nobody else can change them, and all earlier changes have been
// applied.
func (m committer) begin(ctx context.Context, tx *fs.Tx) (*leases.Transaction, error) {
	if err := m.l.cfg.Faults.At("lease.begin"); err != nil {
		return nil, err
	}
	resolve := func(dir fs.Ino, name string) (ino fs.Ino, err error) {
		err = m.l.local(func(s *readView) error {
			ino, err = s.Child(dir, name)
			return err
		})
		return ino, err
	}
	work, err := m.l.sessions.leases.BeginWith(ctx, tx.ID.Session, tx, m.opts, resolve)
	if err == nil {
		if err = m.l.cfg.Faults.At("lease.begun"); err != nil {
			work.End(false)
		}
	}
	return work, err
}

// refuse rejects a transaction that has failed a check of the leader, outside the state machine. An
// earlier attempt of the transaction may be committed already, or still be in flight. So refuse
// proposes an abort, and returns the result of the earlier attempt if that was committed first.
func (m committer) refuse(ctx context.Context, tx *fs.Tx, reason fs.Code, failed int) (*fs.TxResult, error) {
	o := m.l.propose(ctx, &command.Abort{Tx: tx.ID, Epoch: tx.Epoch}, nil)
	if o.Err != nil {
		return nil, fmt.Errorf("commit: %w", o.Err)
	}
	result, err := decision(&o.Answer)
	if err != nil {
		return nil, err
	}
	if result.Err == fs.CodeAborted {
		return &fs.TxResult{Err: reason, Failed: failed, Index: result.Index}, nil
	}
	return result, nil
}
