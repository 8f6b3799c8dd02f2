package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

func (c *env) setRateLimit(l fs.RateLimit) error {
	list, err := record.ReadRateLimits(c.KV)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(old fs.RateLimit) bool { return old.RateLimitOf == l.RateLimitOf })
	if l.Bytes > 0 || l.Calls > 0 {
		list = append(list, l)
	}
	switch {
	case !l.IsValid():
		return record.Refuse(fs.ErrInvalid)
	case len(list) > fs.RateLimitsMax:
		return record.Refuse(fs.ErrTooLarge)
	}
	return c.Put([]byte(record.KeyRateLimits), &record.RateLimits{List: list})
}
