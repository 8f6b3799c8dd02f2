// Package reservations keeps a leader's space reservations: bytes and inodes that mounts may accept
// from their users before they flush them. leader/DESIGN.md, "Quotas and reservations", explains
// the rules.
package reservations

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

const (
	grantLife = 2 * fs.ReservationUse
	// silentLife is how long a reservation stays when its session is silent. Before that, the leader
	// ends the session, or calls Keepalive in its place.
	silentLife = 5 * time.Minute
	// silentWait is how long a mount waits for the reservations of a silent session.
	silentWait = 30 * time.Second
	grantMax   = 64 << 20 // bytes
	inodesMax  = 4096     // in one reservation
	// sessionInodesMax bounds the inodes that one session has reserved in an account. A new leader
	// assumes that each session has that many.
	sessionInodesMax = 16 * inodesMax
)

// Unlimited is what an account without a limit has left.
const Unlimited = math.MaxUint64

// Table holds the reservations of one leader term. Its methods may be called from any goroutine.
type Table struct {
	mu     sync.Mutex
	grants index
	claims map[fs.QuotaID]uint64 // bytes; see Claim

	// inherited has the sessions that may have reservations by earlier leaders, and until when these
	// last at least.
	inherited map[fs.SessionID]time.Time
}

// Account is charged for the data, and has so much left. The zero ID stands for the space of the
// cluster, which is an estimate.
type Account struct {
	ID   fs.QuotaID
	Left fs.Usage
}

// NewTable returns a Table without reservations.
func NewTable() *Table {
	return &Table{grants: newIndex(), claims: make(map[fs.QuotaID]uint64), inherited: make(map[fs.SessionID]time.Time)}
}

// Inherit tells the table which sessions may have reservations by earlier leaders.
func (t *Table) Inherit(sessions []fs.SessionID, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range sessions {
		t.inherited[id] = now.Add(grantLife)
	}
}

// Keepalive is called for each keepalive of a session. If the session is late, which is the meaning
// of fs.Keepalive.Late, its reservations stay. Otherwise those end whose time is over.
func (t *Table) Keepalive(id fs.SessionID, late bool, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if until, ok := t.inherited[id]; ok && late {
		t.inherited[id] = now.Add(grantLife)
	} else if ok && !now.Before(until) {
		delete(t.inherited, id)
	}
	for account := range t.grants.bySession[id] {
		if late {
			t.grants.renew(account, id, now)
		} else {
			t.grants.removeIf(account, id, func(g *grant) bool { return !now.Before(g.until) })
		}
	}
}

// IsEmpty reports whether no reservation of this term is left.
func (t *Table) IsEmpty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.grants.byAccount) == 0
}

// Drop ends all reservations of a session that has ended.
func (t *Table) Drop(id fs.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.inherited, id)
	for account := range t.grants.bySession[id] {
		t.grants.remove(account, id)
	}
}

// Grant reserves half of what the account with the least space has left after all reservations, if
// that is at least want; see fs.Space. Otherwise it grants nothing. If no other reservation is in
// the way, it then holds what is left for the session, up to want, because the session is about to
// write that much synchronously. Bytes and inodes are looked at separately, and reserved only if
// some are wanted.
func (t *Table) Grant(id fs.SessionID, accounts []Account, want fs.Usage, back fs.Return, now time.Time) fs.Reservation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grant(id, accounts, want, back, now)
}

// GrantFrom is Grant with accounts that are read while no reservation can end. Otherwise another
// session could commit something after the accounts were read, and return its reservation before
// they are used: then the same space would be granted twice.
func (t *Table) GrantFrom(id fs.SessionID, read func() ([]Account, error), want fs.Usage,
	back fs.Return) (fs.Reservation, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	accounts, err := read()
	if err != nil {
		return fs.Reservation{}, err
	}
	return t.grant(id, accounts, want, back, time.Now()), nil
}

func (t *Table) grant(id fs.SessionID, accounts []Account, want fs.Usage, back fs.Return, now time.Time) fs.Reservation {
	left := fs.Usage{Bytes: Unlimited, Inodes: Unlimited}
	free := fs.Usage{Bytes: 2 * grantMax, Inodes: 2 * inodesMax}
	full := false
	var granted fs.Usage // the most in any account
	for _, a := range accounts {
		if back.All {
			t.giveBack(a.ID, id, least(back.Held, a.Left), now) // more would be refused in any case
		}
		all, own := t.granted(a.ID, id, now)
		all.Bytes += t.claims[a.ID]
		left = least(left, a.Left)
		full = full || a.Left.Bytes == 0 && a.ID != fs.QuotaID{}
		free = least(free, fs.Usage{Bytes: a.Left.Bytes - min(a.Left.Bytes, all.Bytes),
			Inodes: a.Left.Inodes - min(a.Left.Inodes, all.Inodes)})
		if a.Left.Inodes != Unlimited {
			free.Inodes = min(free.Inodes, 2*(sessionInodesMax-min(sessionInodesMax, own.Inodes)))
		}
		granted.Bytes, granted.Inodes = max(granted.Bytes, all.Bytes), max(granted.Inodes, all.Inodes)
	}
	r := fs.Reservation{Millis: grantLife.Milliseconds(), Left: left.Bytes, Full: full}
	var hold fs.Usage
	if want.Bytes > 0 {
		if hold.Bytes = free.Bytes / 2; hold.Bytes >= want.Bytes {
			r.Bytes = hold.Bytes
		} else {
			hold.Bytes = min(want.Bytes, left.Bytes, grantMax)
			r.Wait = granted.Bytes > 0
		}
	}
	if want.Inodes > 0 {
		if hold.Inodes = free.Inodes / 2; hold.Inodes >= want.Inodes {
			r.Inodes = hold.Inodes
		} else {
			hold.Inodes = min(want.Inodes, left.Inodes, inodesMax)
			r.Wait = r.Wait || granted.Inodes > 0 && left.Inodes > 0
		}
	}
	if r.Wait {
		r.Bytes, r.Inodes = 0, 0
		if t.anySilent(accounts, now) {
			r.Millis = silentWait.Milliseconds()
		}
		return r
	}
	for _, a := range accounts {
		t.grants.add(a.ID, id, hold, now)
	}
	return r
}

// Holders returns the sessions that have, or may have, reservations in some accounts of the kind that
// want asks for: bytes, inodes or both.
func (t *Table) Holders(accounts []Account, want fs.Usage) (list []fs.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range accounts {
		bytes, inodes := want.Bytes > 0 && a.Left.Bytes != Unlimited, want.Inodes > 0 && a.Left.Inodes != Unlimited
		if inodes {
			list = slices.AppendSeq(list, maps.Keys(t.inherited))
		}
		for id, own := range t.grants.bySession {
			if slices.ContainsFunc(own[a.ID], func(g *grant) bool { return bytes && g.Bytes > 0 || inodes && g.Inodes > 0 }) {
				list = append(list, id)
			}
		}
	}
	slices.Sort(list)
	return list
}

// least returns the smaller number of bytes and of inodes.
func least(a, b fs.Usage) fs.Usage {
	return fs.Usage{Bytes: min(a.Bytes, b.Bytes), Inodes: min(a.Inodes, b.Inodes)}
}

// giveBack replaces a session's reservations by one for what it has not flushed. mu is held.
func (t *Table) giveBack(account fs.QuotaID, id fs.SessionID, held fs.Usage, now time.Time) {
	t.grants.remove(account, id)
	t.grants.add(account, id, held, now)
}

// anySilent reports whether reservations are in the way only because their session has been silent
// since their time was over; mu is held.
func (t *Table) anySilent(accounts []Account, now time.Time) bool {
	return slices.ContainsFunc(accounts, func(a Account) bool {
		g := t.grants.oldest(a.ID)
		return g != nil && !now.Before(g.until)
	})
}

// granted returns how much of an account is reserved, by all sessions and by one of them. mu is
// held.
func (t *Table) granted(account fs.QuotaID, id fs.SessionID, now time.Time) (all, own fs.Usage) {
	isExpired := func(g *grant) bool { return now.Sub(g.until) > silentLife }
	for g := t.grants.oldest(account); g != nil && isExpired(g); g = t.grants.oldest(account) {
		t.grants.removeIf(account, g.holder, isExpired)
	}
	if a := t.grants.byAccount[account]; a != nil {
		all = a.sum
	}
	all.Inodes += uint64(len(t.inherited)) * sessionInodesMax
	for _, g := range t.grants.of(account, id) {
		own.Bytes, own.Inodes = own.Bytes+g.Bytes, own.Inodes+g.Inodes
	}
	return all, own
}
