package limits

import (
	"context"
	"time"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

const (
	keepaliveWaitMax = 5 * time.Second
	keepalivePoll    = 200 * time.Millisecond
)

// keepaliveCounter counts the keepalives that the leader has received from each mount since start.
type keepaliveCounter struct {
	last  map[fs.SessionID]time.Time // time of the last one that was counted
	count map[fs.SessionID]int
	start time.Time
}

// add takes the leader's status at the time now. It returns how many mounts have sent fewer than
// two keepalives so far. Two are needed to be sure that a mount knows about new quotas: the leader
// tells it in the reply to the first one, and the second one shows that this reply has arrived.
func (k *keepaliveCounter) add(s *fs.Status, now time.Time) (missing int) {
	for i := range s.Sessions {
		m := &s.Sessions[i]
		last, ok := k.last[m.ID]
		if !ok {
			last = k.start
		}
		if at := now.Add(-time.Duration(m.IdleMillis) * time.Millisecond); m.IdleMillis >= 0 && at.Sub(last) > keepalivePoll {
			k.last[m.ID] = at
			k.count[m.ID]++
		}
		if k.count[m.ID] < 2 && !m.Away { // one that is away learns it when it is back
			missing++
		}
	}
	return missing
}

// awaitKeepalives waits until every mount knows about a quota that the leader has just set, and uses
// no reservation from before, but not longer than keepaliveWaitMax. It returns how many mounts may
// not know about it yet.
func awaitKeepalives(ctx context.Context, a *admin.Options) (missing int, err error) {
	k := &keepaliveCounter{map[fs.SessionID]time.Time{}, map[fs.SessionID]int{}, time.Now()}
	for {
		err = a.Connect(ctx, func(ctx context.Context, c *metarpc.Client) error {
			s, err := survey.CurrentStatus(ctx, c)
			if err == nil {
				missing = k.add(s, time.Now())
			}
			return err
		})
		waited := time.Since(k.start)
		if err != nil || missing == 0 && waited > fs.ReservationUse || waited > keepaliveWaitMax {
			return missing, err
		}
		if err := retry.Sleep(ctx, keepalivePoll); err != nil {
			return missing, err
		}
	}
}
