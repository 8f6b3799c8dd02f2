package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// RateLimits has the limits that command.SetRateLimit has set, the newest last.
type RateLimits struct{ List []fs.RateLimit }

func (r *RateLimits) wire(c *wire.Coder) { wire.Slice(c, &r.List, command.WireRateLimit) }

// ReadRateLimits returns that list.
func ReadRateLimits(r Reader) ([]fs.RateLimit, error) {
	var l RateLimits
	_, err := Get(r, []byte(KeyRateLimits), &l)
	return l.List, err
}
