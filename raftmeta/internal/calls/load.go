package calls

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
)

// SetRateLimit replaces the limit of a mount or an account; see command.SetRateLimit.
func (a *Admin) SetRateLimit(ctx context.Context, l fs.RateLimit) error {
	if !l.IsValid() {
		return fmt.Errorf("set a rate limit: %w", fs.ErrInvalid)
	}
	_, err := a.node.Change(ctx, &command.SetRateLimit{RateLimit: l})
	return err
}

// EndSession is that method of the leader.
func (m *Mounts) EndSession(ctx context.Context, s fs.Session) error {
	return do1(ctx, m, (*leader.Leader).EndSession, s)
}
