package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/reservations"
	"dfs/raftmeta/state"
)

const claimPause = 50 * time.Millisecond

// claimAnnounced waits until an fs.Announce or fs.Promise takes no room that mounts have reserved:
// they would lose writes that have succeeded. The room is not reserved again until the caller calls
// release, which it must do after an error, too. ErrBusy: the reservations have not ended within
// shortWait, which is less than one attempt of an RPC may take. The session asks again.
func (l *Leader) claimAnnounced(ctx context.Context, s fs.Session, tx *fs.Tx) (release func(), _ error) {
	release = func() {}
	if len(tx.Ops) != 1 {
		return release, nil
	}
	var ino fs.Ino
	var growth func() (uint64, error)
	// partial: the other operations use the reservations of their mounts
	switch op := tx.Ops[0].(type) {
	case *fs.Announce:
		ino, growth = op.Ino, func() (uint64, error) { return l.announcedGrowth(op) }
	case *fs.Promise:
		ino, growth = op.Ino, func() (uint64, error) { return l.promisedGrowth(op) }
	default:
		return release, nil
	}
	read := func() ([]reservations.Account, error) {
		quotas, err := localValue(l, func(v state.View) ([]state.Payer, error) {
			_, payers, err := v.PayersOfAddition(&fs.Addition{Ino: ino})
			return payers, err
		})
		return accountsOf(quotas), unlessGone(err)
	}
	accounts, err := read()
	if len(accounts) == 0 || err != nil {
		return release, err
	}
	if s.HidesFiles() {
		if _, err := l.payers(ctx, s, &fs.Addition{Ino: ino}); err != nil {
			return release, unlessGone(err)
		}
	}
	bytes, err := growth()
	if bytes == 0 || err != nil {
		return release, err
	}
	release = l.reservations.Claim(accounts, bytes)
	defer l.sessions.extendUntil(s.ID)()
	for end := time.Now().Add(shortWait); time.Now().Before(end); {
		if over, err := l.reservations.IsOverbooked(read); !over || err != nil {
			return release, err
		}
		if retry.Sleep(ctx, claimPause) != nil { // the transaction stays undecided
			return release, context.Cause(ctx)
		}
	}
	return release, fmt.Errorf("mounts have reserved the rest of a quota: %w", fs.ErrBusy)
}

// announcedGrowth returns how many bytes an operation adds to the quotas of an empty file.
func (l *Leader) announcedGrowth(op *fs.Announce) (uint64, error) {
	if op.Part || op.Replaces == 0 {
		return op.Length, nil
	}
	credit, err := localValue(l, func(v state.View) (uint64, error) { return v.Credit(op.Ino, op.Replaces) })
	return op.Length - min(op.Length, credit), unlessGone(err)
}

func (l *Leader) promisedGrowth(op *fs.Promise) (uint64, error) {
	bytes, err := localValue(l, func(v state.View) (uint64, error) { return v.GrowthBy(op) })
	return bytes, unlessGone(err)
}

// unlessGone leaves an inode that does not exist for the session to the state machine.
func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) {
		return nil
	}
	return err
}
