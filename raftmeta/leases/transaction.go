package leases

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/lease"
	"dfs/fs/metacall"
)

// Transaction is a transaction that may be proposed: the leases that conflict with it have been
// released, and are not granted again before End.
type Transaction struct {
	manager *Manager
	session fs.SessionID
	let     []pending // ended by End
	names   []fs.Name // locked
	created []fs.Lease
	unknown []fs.Lease // those of created that no earlier attempt has granted
	atEnd   []func()
}

// Begin waits until a session's transaction may be proposed in this term. End must follow. call
// says which leases the session wants on inodes that the transaction creates. resolve is called
// while nobody else can change what the transaction's names mean. ErrFenced: there is no such
// session.
//
// Deprecated: Use BeginWith.
func (m *Manager) Begin(ctx context.Context, s fs.SessionID, tx *fs.Tx, call fs.LeaseCall,
	resolve Resolver) (*Transaction, error) {
	return m.BeginWith(ctx, s, tx, metacall.CommitOptionsIn(call), resolve)
}

// BeginWith is Begin with typed options.
func (m *Manager) BeginWith(ctx context.Context, s fs.SessionID, tx *fs.Tx, call metacall.CommitOptions,
	resolve Resolver) (*Transaction, error) {
	w := &Transaction{manager: m, session: s}
	if err := w.begin(ctx, tx, call, resolve); err != nil {
		w.End(false)
		return nil, err
	}
	return w, nil
}

// begin waits for the inodes that the transaction names by number, among them the directories,
// before it locks names. So names are locked only by transactions on whose directories no other
// session holds an exclusive lease.
func (w *Transaction) begin(ctx context.Context, tx *fs.Tx, call metacall.CommitOptions, now Resolver) error {
	t := touch(tx, call.Stray)
	if err := w.wait(ctx, t, slices.Sorted(maps.Keys(t.changes)), slices.Sorted(maps.Keys(t.looks))); err != nil {
		return err
	}
	if err := w.lock(ctx, t.names); err != nil {
		return err
	}
	if len(t.names) > 0 {
		found, err := resolve(tx, now)
		if err != nil {
			return err
		}
		for ino := range t.changes {
			delete(found, ino)
		}
		if err := w.wait(ctx, t, slices.Sorted(maps.Keys(found)), nil); err != nil {
			return err
		}
	}
	if ctx.Err() != nil { // the caller may have given up long ago, and has been told so
		return context.Cause(ctx)
	}
	if call.Want != fs.LeaseExclusive {
		return nil
	}
	if w.grantCreated(slices.Sorted(maps.Keys(t.created)), call.Journal); call.Journal && len(w.created) < len(t.created) {
		return fmt.Errorf("session %d cannot get the leases on what it has created yet: %w", w.session, fs.ErrUnavailable)
	}
	return nil
}

// wait waits for the leases of others on the inodes that are changed or read. Inodes that the
// transaction creates are left out: nobody knows them yet.
func (w *Transaction) wait(ctx context.Context, t *touched, changes, looks []fs.Ino) error {
	inos := make([]fs.Ino, 0, len(changes)+len(looks))
	for _, ino := range changes {
		if !t.created[ino] {
			inos = append(inos, ino)
		}
	}
	n := len(inos)
	for _, ino := range looks {
		if _, changed := t.changes[ino]; !changed && !t.created[ino] {
			inos = append(inos, ino)
		}
	}
	k := 0
	list, err := w.manager.ask(w.session, inos, func(ino fs.Ino) *lease.Request {
		r := &lease.Request{Session: w.session, Ino: ino, Kind: lease.Look}
		if k < n {
			r.Kind = lease.Change
			if t.changes[ino] {
				r.Kind = lease.Stray
			}
		}
		k++
		return r
	})
	w.let = append(w.let, list...)
	if err != nil {
		return err
	}
	return w.manager.wait(ctx, list)
}

func (w *Transaction) lock(ctx context.Context, names []fs.Name) error {
	if err := w.manager.lockNames(ctx, names); err != nil {
		return err
	}
	w.names = names
	return nil
}

// grantCreated grants leases on the inodes that the transaction is about to create. used: the session works
// with them already.
func (w *Transaction) grantCreated(inos []fs.Ino, used bool) {
	_ = w.manager.do(func() error {
		for _, ino := range inos {
			if one := w.manager.sessions[w.session]; one == nil || one.push == nil ||
				!used && !w.manager.mayGet(one, fs.LeaseExclusive) || w.manager.table.Count(w.session) >= fs.ManyLeasesMax {
				break
			}
			held := w.manager.table.Holds(w.session, ino)
			if g := w.manager.table.Born(w.session, ino, used); g.Mode > fs.LeaseNone {
				if w.created = append(w.created, g); held == fs.LeaseNone {
					w.unknown = append(w.unknown, g)
				}
			}
		}
		return nil
	})
}

// Born returns the leases on the inodes that the transaction has created, if it was carried out.
func (w *Transaction) Born() []fs.Lease { return w.created }

// End must be called when the transaction has been applied, or never will be in this term. done:
// this attempt has carried it out. If not, the leases on the inodes that it would have created are
// void, unless the session had them before: a late copy of a committed transaction may fail.
func (w *Transaction) End(done bool) {
	if !done {
		w.created = w.unknown
	}
	w.manager.end(w.created, w.session, done)
	w.manager.abandon(w.let)
	w.manager.unlockNames(w.names)
	for _, end := range w.atEnd {
		end()
	}
	w.let, w.names, w.atEnd = nil, nil, nil
}

// AtEnd has End call a function.
func (w *Transaction) AtEnd(f func()) { w.atEnd = append(w.atEnd, f) }

// end removes the leases on inodes that were not created. The others are on their way to the
// session from now on.
func (m *Manager) end(created []fs.Lease, s fs.SessionID, done bool) {
	_ = m.do(func() error {
		for _, g := range created {
			if done {
				m.fresh.add(g.Seq, time.Now())
			} else {
				m.table.Unborn(s, g)
			}
		}
		return nil
	})
}
