package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leases"
)

// revocationsMax is the number of recalls in one event, so that it fits into a message.
const revocationsMax = 1 << 16

// leaseCall returns the session of a call and the leases that it asks for. Both are zero for a call
// without a session; it waits for the leases of others like any other. ErrFenced: the session has
// ended. ErrPermission: it belongs to another owner.
func (l *Leader) leaseCall(ctx context.Context) (fs.LeaseCall, error) {
	c := fs.LeasesOf(ctx)
	if c == nil || c.Session == 0 {
		return fs.LeaseCall{}, nil
	}
	s := fs.Session{ID: c.Session, Epoch: c.Epoch}
	e, err := l.ownSession(ctx, s)
	if err != nil {
		return fs.LeaseCall{}, err
	}
	w := fs.LeaseCall{Session: c.Session, Epoch: c.Epoch, Want: c.Want, Page: c.Page, Stray: c.Stray, Also: c.Also,
		Speculative: c.Speculative}
	if e.ReadOnly {
		w.Want = min(w.Want, fs.LeaseShared)
	}
	return w, nil
}

// awaitLeases waits until other sessions have released the leases that conflict with reading some
// inodes. It returns the leases that the caller is granted. The caller must take its read view
// afterwards, and then prove leadership.
func (l *Leader) awaitLeases(ctx context.Context, inos ...fs.Ino) ([]fs.Lease, error) {
	w, err := l.leaseCall(ctx)
	if err != nil {
		return nil, err
	}
	return l.awaitLeasesAs(ctx, w, inos...)
}

// awaitLeasesAs is awaitLeases for a caller whose leaseCall is known.
func (l *Leader) awaitLeasesAs(ctx context.Context, w fs.LeaseCall, inos ...fs.Ino) ([]fs.Lease, error) {
	if err := l.cfg.Faults.At("lease.ask"); err != nil {
		return nil, err
	}
	leases, err := l.sessions.leases.ReadAs(ctx, w, inos...)
	if err == nil {
		err = l.cfg.Faults.At("lease.granted")
	}
	return leases, err
}

// settlePath has the mounts commit what they have changed on the way to a path, so that a command
// which names the path finds what users see there. It is no error if the path does not exist.
func (l *Leader) settlePath(ctx context.Context, path string) error {
	ino := fs.RootIno
	for name := range strings.SplitSeq(path, "/") {
		if name == "" {
			continue
		}
		if _, err := l.awaitLeasesAs(ctx, fs.LeaseCall{}, ino); err != nil {
			return err
		}
		a, err := readValue(ctx, l, func(s *readView) (fs.Attr, error) { return s.Lookup(ino, name) })
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) {
			return nil
		}
		if err != nil {
			return err
		}
		ino = a.Ino
	}
	return nil
}

// granted tells the caller which leases come with the reply, and the records of their inodes.
func (l *Leader) granted(ctx context.Context, leases []fs.Lease, records []fs.Record) {
	if c := fs.LeasesOf(ctx); c != nil {
		c.Term, c.Got, c.Records = l.term, leases, records
	}
}

// recordsOf returns the records of the inodes on which leases are granted, with the extents of small
// files. withData: it includes data that is stored in the metadata.
func recordsOf(seen reading, leases []fs.Lease, withData bool) (records []fs.Record, err error) {
	for _, one := range leases {
		inode, err := seen.InodeRecords(one.Ino)
		if err != nil {
			return nil, err
		}
		extents, err := seen.ExtentRecords(one.Ino, withData)
		if err != nil {
			return nil, err
		}
		records = append(append(records, inode...), extents...)
	}
	return records, nil
}

// decide proposes a transaction after other sessions have released their leases on all that it
// changes. The transaction is applied in this term or not at all, because a later leader may grant
// these leases again. It keeps them from being granted until its outcome is known, even if the
// caller has given up.
func (l *Leader) decide(ctx context.Context, tx *fs.Tx, encoded []byte) (*fs.TxResult, error) {
	work, err := l.begin(ctx, tx)
	if err != nil {
		return nil, fmt.Errorf("commit: %w", err)
	}
	if encoded, err = l.withoutCapabilities(ctx, tx, encoded); err != nil {
		work.End(false)
		return nil, fmt.Errorf("commit: %w", err)
	}
	// A session that has applied the transaction to its own records keeps the leases even if an
	// earlier attempt has carried it out: nobody else could reach the inodes since.
	journal := fs.LeasesOf(ctx) != nil && fs.LeasesOf(ctx).Journal
	created := func(a *Outcome) bool { return a.carriedOut() || journal && a.succeeded() }
	a := l.log.Propose(ctx, encoded, func(a Outcome) { work.End(created(&a)) })
	if a.Err != nil {
		return nil, fmt.Errorf("commit: %w", a.Err)
	}
	result, err := decision(&a.Answer)
	if err != nil {
		return nil, err
	}
	if created(&a) {
		l.granted(ctx, work.Born(), nil)
	} else {
		l.granted(ctx, nil, nil)
	}
	return result, nil
}

// withoutCapabilities returns the encoded transaction. It adds the removal of the file capabilities
// of those files that the caller says it changes.
func (l *Leader) withoutCapabilities(ctx context.Context, tx *fs.Tx, encoded []byte) ([]byte, error) {
	c := fs.LeasesOf(ctx)
	if c == nil || len(c.Changed) == 0 {
		return encoded, nil
	}
	err := l.local(func(s *readView) error {
		more, err := leases.WithoutCapabilities(tx, c.Changed, s)
		if err == nil && more != tx {
			encoded = command.Encode(&command.Tx{Tx: *more})
		}
		return err
	})
	return encoded, err
}

// carriedOut reports whether this proposal has carried out the transaction. If an earlier attempt
// has, its result may describe an old state.
func (a *Outcome) carriedOut() bool {
	return a.succeeded() && a.Answer.Tx.Index == a.Index
}

// succeeded reports whether the transaction has been applied, by this proposal or an earlier one.
func (a *Outcome) succeeded() bool {
	return a.Err == nil && a.Answer.Tx != nil && a.Answer.Tx.Err == fs.CodeOK
}

// begin waits until a transaction may be proposed. The lease manager locks the names in it, so the
// local state shows what they mean: nobody else can change them, and all earlier changes have been
// applied.
func (l *Leader) begin(ctx context.Context, tx *fs.Tx) (*leases.Transaction, error) {
	if err := l.cfg.Faults.At("lease.begin"); err != nil {
		return nil, err
	}
	call := fs.LeaseCall{}
	if c := fs.LeasesOf(ctx); c != nil {
		call = *c
	}
	work, err := l.sessions.leases.Begin(ctx, tx.ID.Session, tx, call, func(dir fs.Ino, name string) (ino fs.Ino, err error) {
		err = l.local(func(s *readView) error {
			ino, err = s.Child(dir, name)
			return err
		})
		return ino, err
	})
	if err == nil {
		if err = l.cfg.Faults.At("lease.begun"); err != nil {
			work.End(false)
		}
	}
	return work, err
}

// named returns the inode that a name means, or 0 if there is no such name or directory.
func named(s reading, dir fs.Ino, name string) (fs.Ino, error) {
	a, err := s.Lookup(dir, name)
	switch {
	case err == nil:
		return a.Ino, nil
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrNotDir), errors.Is(err, fs.ErrInvalid),
		errors.Is(err, fs.ErrNameTooLong):
		return 0, nil
	}
	return 0, err
}
