package vfs

import (
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/session"
)

// Probe has the parts of a mount whose invariants the simulation checks. It is only for tests.
type Probe struct {
	Cache *cache.Cache
	Pins  *session.Pins
}

// Probe is only for tests.
func (f *FS) Probe() Probe { return Probe{f.cache, f.client.Pins} }
