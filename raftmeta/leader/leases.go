package leader

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/leases"
)

// allowedWish returns the leases that a session may ask for. The result is zero for a call without a
// session; it waits for the leases of others like any other. ErrFenced: the session has ended.
// ErrPermission: it belongs to another owner.
func (l *Leader) allowedWish(ctx context.Context, s fs.Session, want fs.LeaseMode) (leases.Wish, error) {
	if s.ID == 0 {
		return leases.Wish{}, nil
	}
	e, err := l.ownSession(ctx, s)
	if err = cmp.Or(err, l.sessions.checkActive(s.ID)); err != nil {
		return leases.Wish{}, err
	}
	if e.ReadOnly {
		want = min(want, fs.LeaseShared)
	}
	return leases.Wish{Session: s.ID, Want: want}, nil
}

// awaitLeases waits until other sessions have released the leases that conflict with reading some
// inodes. It returns the leases that the caller is granted. The caller must take its read view
// afterwards, and then prove leadership.
func (l *Leader) awaitLeases(ctx context.Context, w leases.Wish, inos ...fs.Ino) ([]fs.Lease, error) {
	if err := l.cfg.Faults.At("lease.ask"); err != nil {
		return nil, err
	}
	if len(inos) > 0 && inos[0].InTrash() {
		return nil, l.settleTrash(ctx, inos)
	}
	leases, err := l.sessions.leases.ReadWith(ctx, w, inos...)
	if err == nil {
		err = l.cfg.Faults.At("lease.granted")
	}
	return leases, err
}

// settleTrash has all mounts, also the caller, commit what they have changed in inodes that are read
// through the trash: the last deletions in a directory, and the data of a deleted file.
func (l *Leader) settleTrash(ctx context.Context, inos []fs.Ino) error {
	present := make([]fs.Ino, len(inos))
	for i, ino := range inos {
		_, present[i] = ino.Snapshot()
	}
	_, err := l.sessions.leases.Read(ctx, 0, fs.LeaseNone, present...)
	return err
}

// settlePath has the mounts commit what they have changed on the way to a path, so that a command
// which names the path finds what users see there. It returns the inode, or 0 if the path does not exist.
func (l *Leader) settlePath(ctx context.Context, path string) (fs.Ino, error) {
	ino := fs.RootIno
	for name := range strings.SplitSeq(path, "/") {
		if name == "" {
			continue
		}
		if _, err := l.awaitLeases(ctx, leases.Wish{}, ino); err != nil {
			return 0, err
		}
		a, err := readValue(ctx, l, func(s *readView) (fs.Attr, error) { return s.Lookup(ino, name) })
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		ino = a.Ino
	}
	return ino, nil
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

// carriedOut reports whether this proposal has carried out the transaction. If an earlier attempt
// has, its result may describe an old state.
func (a *Outcome) carriedOut() bool {
	return a.succeeded() && a.Answer.Tx.Index == a.Index
}

// succeeded reports whether the transaction has been applied, by this proposal or an earlier one.
func (a *Outcome) succeeded() bool {
	return a.Err == nil && a.Answer.Tx != nil && a.Answer.Tx.Err == fs.CodeOK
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
