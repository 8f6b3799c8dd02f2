package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Standing returns what still matters of the history.
func (v clusterView) Standing() (fs.Standing, error) {
	s, err := record.ReadStanding(v.r)
	return s.Entries, err
}

// History returns the entries of the history from a time on, in the order in which they were added.
func (v clusterView) History(since fs.Time) ([]fs.HistoryEntry, error) {
	return record.ReadEvents(v.r, since)
}

// Backups returns that field of fs.Status.
func (v clusterView) Backups() ([]fs.BackupStatus, error) { return record.ReadBackups(v.r) }

// Document returns an empty document if there is none.
func (v clusterView) Document(name fs.DocumentName) (fs.Document, error) {
	return record.ReadDocument(v.r, name)
}

// RateLimits returns the limits of mounts and accounts.
func (v clusterView) RateLimits() ([]fs.RateLimit, error) { return record.ReadRateLimits(v.r) }
