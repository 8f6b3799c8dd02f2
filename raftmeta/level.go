package raftmeta

import (
	"cmp"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/state"
)

// oldestHeldLevel is the lowest Config.MaxLevel: the level of the first release.
const oldestHeldLevel = state.LevelStorageOnly

// allowedLevel is the newest feature level that this version knows and the operator allows.
func (c *Config) allowedLevel() uint64 {
	return min(cmp.Or(c.MaxLevel, state.NewestLevel), state.NewestLevel)
}

// newestLevel is the feature level that this node reports.
func (c *Config) newestLevel() uint64 {
	if c.beforeLevels {
		return 0
	}
	return c.allowedLevel()
}

// Level returns the feature level that this node reports, and that belongs in its calls of Join.
func (n *Node) Level() uint64 { return n.cfg.newestLevel() }

// checkLevel returns an error if this node cannot run with the feature level of its state.
func (n *Node) checkLevel() error {
	allowed := n.cfg.allowedLevel()
	switch level, err := machine.Level(n.store.State); { // other errors than ErrTooOld mean damage, see Recover
	case errors.Is(err, state.ErrTooOld):
		return err
	case allowed < oldestHeldLevel:
		return fmt.Errorf("--max-feature-level is %d, and must be at least %d: %w", allowed, oldestHeldLevel, fs.ErrInvalid)
	case err == nil && level > allowed:
		return fmt.Errorf("--max-feature-level is %d, but the cluster has level %d already, and a level never falls: "+
			"remove the option: %w", allowed, level, fs.ErrInvalid)
	}
	return nil
}
