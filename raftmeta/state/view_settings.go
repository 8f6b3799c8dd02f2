package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Backups returns that field of fs.Status.
func (v clusterView) Backups() ([]fs.BackupStatus, error) { return record.ReadBackups(v.r) }

// RateLimits returns the limits of mounts and accounts.
func (v clusterView) RateLimits() ([]fs.RateLimit, error) { return record.ReadRateLimits(v.r) }
