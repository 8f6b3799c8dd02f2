package leases

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/lease"
)

// settleSize is how many leases Settle recalls at once.
const settleSize = 4096

// Settle makes all sessions commit what they have changed before the call, by recalling their exclusive
// leases. It leaves out sessions that are silent (SetSilent): to end them would not commit their changes
// either. It returns fs.ErrUnavailable while a new leader does not know the leases of another session.
//
// A session tells of new inodes only when it commits them. That happens when the leases on their
// directories are recalled. Then it has leases on the new inodes, too, and what it has changed there may
// still be uncommitted. So the next round recalls those. Each round commits at least one transaction of a
// session's journal, and in the end the data of files.
func (m *Manager) Settle(ctx context.Context) error {
	var live []fs.SessionID
	if err := m.do(func() error { live = slices.Collect(maps.Keys(m.sessions)); return nil }); err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	for _, s := range live {
		all.Go(func() error { return m.settleSession(ctx, s) })
	}
	return all.Wait()
}

// Pause is Drain for all sessions. From its success until the call of end, the committed state has each
// change that a mount has acknowledged. The caller must call end, also after an error.
func (m *Manager) Pause(ctx context.Context) (end func(), err error) {
	_ = m.do(func() error { // an error: the term has ended, and Settle says so
		m.pauses++
		for s := range m.sessions {
			m.table.Withhold(s)
		}
		return nil
	})
	return func() { _ = m.do(func() error { m.pauses--; return nil }) }, m.Settle(ctx)
}

// Drain is Settle for one session. That gets no exclusive lease until end is called, so its mount
// acknowledges nothing that the leader has not decided. The caller must call end, also after an
// error.
func (m *Manager) Drain(ctx context.Context, s fs.SessionID) (end func(), err error) {
	end = func() {}
	err = m.do(func() error {
		if one := m.sessions[s]; one != nil {
			one.drains++
			end = func() { _ = m.do(func() error { one.drains--; return nil }) } // an error: the term has ended
			m.table.Withhold(s)
		}
		return nil
	})
	if err != nil {
		return end, err
	}
	return end, m.settleSession(ctx, s)
}

// settleSession recalls each lease of a session at most once. If the session has acquired it again, that
// is for later changes, and a program that writes all the time would make each round wait.
func (m *Manager) settleSession(ctx context.Context, s fs.SessionID) error {
	recalled, progress := map[fs.Ino]bool{}, false
	for range fs.JournalMax + 2 {
		var held []fs.Ino
		err := m.do(func() error {
			if m.table.Owes(s) && !m.silent[s] {
				return fmt.Errorf("session %d has yet to reclaim its leases: %w", s, fs.ErrUnavailable)
			}
			held = m.table.Exclusive(s)
			return nil
		})
		if err != nil {
			return err
		}
		if held = slices.DeleteFunc(held, func(ino fs.Ino) bool { return recalled[ino] }); len(held) == 0 {
			return nil
		}
		for _, ino := range held {
			recalled[ino] = true
		}
		for part := range slices.Chunk(held, settleSize) {
			err := m.SettleInodes(ctx, part...)
			if err != nil && progress && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fmt.Errorf("recall the leases of session %d: %w", s, fs.ErrStillFlushing)
			}
			if err != nil {
				return err
			}
			progress = true
			noteProgress(ctx)
		}
	}
	return nil // the rest was changed after the call
}

// SettleInodes recalls the exclusive leases on some inodes, except from sessions that are silent.
func (m *Manager) SettleInodes(ctx context.Context, inos ...fs.Ino) error {
	look := func(ino fs.Ino) *lease.Request { return &lease.Request{Ino: ino, Kind: lease.Look} }
	list, err := m.askAndGuess(0, inos, guess{}, unlessSilent, look)
	if err == nil {
		err = m.wait(ctx, list)
	}
	if err != nil {
		m.abandon(list)
	}
	return err
}
