package metarpc

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
)

// A mount that cannot reach the leader sends its name with the calls that search for the leader.
// A follower that gets these calls reports the mount in its status.
const (
	cutOffHeader = "dfs-cut-off-bin"
	// cutOffAfter is how long the mount waits. The follower waits as long, because its leader may be new.
	cutOffAfter = 8 * time.Second
	// cutOffFor is longer than the pause between two probes.
	cutOffFor     = 10 * time.Second
	cutOffMax     = 64
	cutOffNameMax = 256
)

func (c *Client) withCutOffHeader(ctx context.Context) context.Context {
	if c.cfg.Mount == "" || c.finder.lostFor() < cutOffAfter {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, cutOffHeader, c.cfg.Mount)
}

// lostFor returns for how long no leader has been known, since the last one was.
func (f *finder) lostFor() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leader.addr != "" || f.lostAt.IsZero() {
		return 0
	}
	return time.Since(f.lostAt)
}

// cutOffMounts has the mounts that keep asking this follower where the leader is.
type cutOffMounts struct {
	mu   sync.Mutex
	seen map[string]redirection
}

type redirection struct {
	leader      string
	first, last time.Time
}

// note is called for a probe that has failed with err.
func (m *cutOffMounts) note(ctx context.Context, err error) {
	names, leader := metadata.ValueFromIncomingContext(ctx, cutOffHeader), hintOf(err)
	if len(names) == 0 || leader == "" {
		return
	}
	name, now := names[0][:min(len(names[0]), cutOffNameMax)], time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropOld()
	r, known := m.seen[name]
	if r.leader != leader {
		r = redirection{leader: leader, first: now}
	}
	r.last = now
	if known || len(m.seen) < cutOffMax {
		m.seen[name] = r
	}
}

// dropOld needs mu.
func (m *cutOffMounts) dropOld() {
	if m.seen == nil {
		m.seen = map[string]redirection{}
	}
	maps.DeleteFunc(m.seen, func(_ string, r redirection) bool { return time.Since(r.last) > cutOffFor })
}

// CutOffMounts names the mounts that cannot reach the leader at the given address. A mount that has only
// failed to reach an earlier leader is not listed, because it may reach the present one.
func (s *Server) CutOffMounts(leader string) (names []string) {
	m := s.cutOff
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropOld()
	for name, r := range m.seen {
		if r.leader == leader && r.last.Sub(r.first) >= cutOffAfter {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
