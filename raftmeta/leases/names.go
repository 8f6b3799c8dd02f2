package leases

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"dfs/fs"
)

func compareNames(a, b fs.Name) int {
	return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Name, b.Name))
}

// nameLock is held by the transaction that may change what a name means.
type nameLock struct {
	held  chan struct{} // one token, put in by the holder; those who wait get it in turn
	users int           // who hold it or wait
}

// lockNames locks names in a fixed order, so that there are no deadlocks.
func (m *Manager) lockNames(ctx context.Context, names []fs.Name) error {
	for k, n := range names {
		if err := m.lockName(ctx, n); err != nil {
			m.unlockNames(names[:k])
			return err
		}
	}
	return nil
}

func (m *Manager) lockName(ctx context.Context, n fs.Name) (err error) {
	m.mu.Lock()
	l := m.names[n]
	if l == nil {
		l = &nameLock{held: make(chan struct{}, 1)}
		m.names[n] = l
	}
	l.users++
	m.mu.Unlock()
	select {
	case l.held <- struct{}{}:
		return nil
	case <-m.done:
		err = m.closed
	case <-ctx.Done():
		err = fmt.Errorf("wait for a transaction on %q in directory %d: %w", n.Name, n.Dir, context.Cause(ctx))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaveName(n, l)
	return err
}

func (m *Manager) unlockNames(names []fs.Name) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range names {
		l := m.names[n]
		<-l.held
		m.leaveName(n, l)
	}
}

// leaveName removes a lock that has no more users. mu is held.
func (m *Manager) leaveName(n fs.Name, l *nameLock) {
	if l.users--; l.users == 0 {
		delete(m.names, n)
	}
}

func sorted(names []fs.Name) []fs.Name {
	slices.SortFunc(names, compareNames)
	return slices.Compact(names)
}
