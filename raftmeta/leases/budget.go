package leases

import (
	"slices"

	"dfs/fs"
)

// The leases of all sessions share a budget of memory. See DESIGN.md, "Memory".

const (
	// BytesDefault is the budget of a new Manager.
	BytesDefault = 256 << 20
	// trimMax is how many leases one call of Trim asks a session to release. A mount needs a fraction
	// of a second for these.
	trimMax = 16384
)

// SetBudget sets about how many bytes the leases of all sessions may take.
func (m *Manager) SetBudget(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.budget = bytes
}

// Trim asks the sessions that have more than their share of the budget to release leases. The leader
// calls it regularly. It returns those among them that are silent, and so cannot be asked.
func (m *Manager) Trim() (silent []fs.SessionID) {
	share, above, silent := m.aboveShare()
	for _, s := range above {
		_ = m.do(func() error { // an error: the term has ended
			if m.sessions[s] != nil {
				m.table.Trim(s, min(m.table.Count(s)-share, trimMax))
			}
			return nil
		})
	}
	return silent
}

// IsOverrun reports whether the leases take far more memory than Trim leaves to mounts that obey it.
func (m *Manager) IsOverrun() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.table.Bytes() > 3*m.budget
}

// aboveShare returns how many leases a session may keep, and the sessions that have more.
func (m *Manager) aboveShare() (share int, present, silent []fs.SessionID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	share = fs.ManyLeasesMax / 4 * 3 // a session gets that far only by grants that were lost
	if m.table.Bytes() > m.budget {
		share = min(share, m.table.FairShare(m.budget-m.budget/16))
	}
	for s := range m.sessions {
		switch {
		case m.table.Count(s) <= share:
		case m.silent[s]:
			silent = append(silent, s)
		default:
			present = append(present, s)
		}
	}
	slices.Sort(present)
	slices.Sort(silent)
	return share, present, silent
}

// affordable returns the mode to request for a call that also works without a lease. If Trim does not
// keep up, that is none for the sessions that have their share, and in the end for all. mu is held.
func (m *Manager) affordable(s fs.SessionID, want fs.LeaseMode, ino fs.Ino) fs.LeaseMode {
	bytes := m.table.Bytes()
	isFull := bytes > 2*m.budget || bytes > m.budget+m.budget/4 && m.table.Count(s) >= m.table.EqualShare(m.budget)
	if isFull && m.table.Holds(s, ino) == fs.LeaseNone {
		return fs.LeaseNone
	}
	return want
}
