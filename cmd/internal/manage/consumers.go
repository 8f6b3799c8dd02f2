package manage

import (
	"slices"

	"dfs/fs"
	"dfs/fs/access"
)

// Consumer is the load of a program or an account, with names for operators.
type Consumer struct {
	fs.ConsumerLoad
	User        string // as this machine knows the id
	Host, Mount string
	Limited     bool // a rate limit applies
}

// Consumers returns those in the leader's status, the busiest first.
func Consumers(s *fs.Status) (list []Consumer) {
	mounts, users := map[fs.SessionID]fs.Mount{}, access.UserNames{fs.UnknownUID: "?"}
	for i := range s.Sessions {
		mounts[s.Sessions[i].ID] = s.Sessions[i].Mount
	}
	for _, c := range s.Consumers {
		m := mounts[c.Session]
		applies := func(l fs.RateLimit) bool { return l.Binds(&m) && (l.Account == "" || l.Account == c.Account) }
		list = append(list, Consumer{c, users.Of(c.UID), m.Host, m.Path, slices.ContainsFunc(s.RateLimits, applies)})
	}
	return list
}
