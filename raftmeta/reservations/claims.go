package reservations

import (
	"slices"
	"time"
)

// Claim keeps some bytes of accounts from being reserved, until the caller calls release, once. It is for
// a transaction that is about to use them.
func (t *Table) Claim(accounts []Account, bytes uint64) (release func()) {
	add := func(bytes uint64) {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, a := range accounts {
			if t.claims[a.ID] += bytes; t.claims[a.ID] == 0 {
				delete(t.claims, a.ID)
			}
		}
	}
	add(bytes)
	return func() { add(-bytes) }
}

// IsOverbooked reports whether the claims on an account need bytes that a session has reserved. It reads
// the accounts as GrantFrom does.
func (t *Table) IsOverbooked(read func() ([]Account, error)) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	accounts, err := read()
	return slices.ContainsFunc(accounts, func(a Account) bool {
		all, _ := t.granted(a.ID, 0, time.Now())
		return all.Bytes > 0 && all.Bytes+t.claims[a.ID] > a.Left.Bytes
	}), err
}
