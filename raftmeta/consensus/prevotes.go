package consensus

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs/retry"
)

// preVotes repeats this node's requests for pre-votes, and lets a better candidate win. See
// DESIGN.md, "Elections".
type preVotes struct {
	pause time.Duration // between two requests to a server
	yield time.Duration // how long after the beginning of a round a better candidate goes first
	// how long requests are repeated; with delays.extra, the shortest time after which Raft begins the next round
	round  time.Duration
	delays *delays

	mu     sync.Mutex
	rivals map[string]rival // other candidates by server id; at most rivalsMax
}

type rival struct {
	rank  rank
	asked time.Time // its last request
}

// rank orders candidates. More nodes would vote for a candidate with a longer log.
type rank struct {
	term, index uint64 // of the last entry in its log
	id          string
}

func (r rank) compare(o rank) int {
	return cmp.Or(cmp.Compare(r.term, o.term), cmp.Compare(r.index, o.index), cmp.Compare(r.id, o.id))
}

func rankOf(m *raft.RequestPreVoteRequest) rank {
	return rank{m.LastLogTerm, m.LastLogIndex, string(m.ID)}
}

const rivalsMax = 16 // more than there are voters

func newPreVotes(t *Timings, d *delays) *preVotes {
	return &preVotes{pause: t.Heartbeat / 20, yield: t.Heartbeat / 4, round: t.Election, delays: d, rivals: map[string]rival{}}
}

// saw records a request from another candidate.
func (v *preVotes) saw(m *raft.RequestPreVoteRequest) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.rivals) >= rivalsMax {
		clear(v.rivals)
	}
	v.rivals[string(m.ID)] = rival{rankOf(m), time.Now()}
}

// hasBetterRival reports whether a candidate that ranks higher than own still requests pre-votes.
func (v *preVotes) hasBetterRival(own rank) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.rivals {
		if r.rank.compare(own) > 0 && time.Since(r.asked) < 3*v.pause {
			return true
		}
	}
	return false
}

// request sends a request to one server with send, and repeats it until the server agrees, fails, or
// knows a newer term, until the round ends, or until isCandidate returns false. resp is the last
// reply. If the server agrees while a better rival goes first, that counts as a refusal.
func (v *preVotes) request(ctx context.Context, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
	isCandidate func() bool,
	send func(*raft.RequestPreVoteResponse) error) error {
	began, round := time.Now(), v.round+v.delays.extra()
	for {
		*resp = raft.RequestPreVoteResponse{}
		if err := send(resp); err != nil {
			return err
		}
		past := time.Since(began)
		if resp.Granted && past < v.yield && v.hasBetterRival(rankOf(req)) {
			resp.Granted = false
		}
		if resp.Granted || resp.Term > req.Term || past+v.pause >= round {
			return nil
		}
		if retry.Sleep(ctx, v.pause) != nil || !isCandidate() {
			return nil
		}
	}
}
