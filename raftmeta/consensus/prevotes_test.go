package consensus

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/raftmeta/internal/simnet"
)

// candidate returns a candidate's request. The higher entry is, the longer is its log.
func candidate(id string, entry uint64) *raft.RequestPreVoteRequest {
	return &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id)}, Term: 5, LastLogTerm: 4, LastLogIndex: entry}
}

func always() bool { return true }

var slow = Timings{Heartbeat: 400 * time.Millisecond, Election: 400 * time.Millisecond}

// requested requests a pre-vote from a server that answers with answer. It returns the outcome and the
// number of requests.
func requested(t *testing.T, v *preVotes, ctx context.Context, isCandidate func() bool,
	reply func(n int) (raft.RequestPreVoteResponse, error)) (granted bool, n int, err error) {
	t.Helper()
	var resp raft.RequestPreVoteResponse
	err = v.request(ctx, candidate("b", 7), &resp, isCandidate, func(resp *raft.RequestPreVoteResponse) (err error) {
		n++
		*resp, err = reply(n)
		return err
	})
	return resp.Granted, n, err
}

func TestPreVotes_AreRequestedUntilTheAnswerIsFinal(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		unreachable := errors.New("unreachable")
		ended, end := context.WithCancel(t.Context())
		end()
		for _, c := range []struct {
			name        string
			ctx         context.Context
			isCandidate func() bool
			last        raft.RequestPreVoteResponse // the third answer; the first two refuse
			err         error
			granted     bool
			asks        int
		}{
			{name: "the server has lost its leader, too", last: raft.RequestPreVoteResponse{Term: 5, Granted: true},
				granted: true, asks: 3},
			{name: "a newer term", last: raft.RequestPreVoteResponse{Term: 6}, asks: 3},
			{name: "it cannot be reached", err: unreachable, asks: 3},
			{name: "the node stops", ctx: ended, asks: 1},
			{name: "it is no candidate any more", isCandidate: func() bool { return false }, asks: 1},
		} {
			if c.ctx == nil {
				c.ctx = t.Context()
			}
			if c.isCandidate == nil {
				c.isCandidate = always
			}
			granted, n, err := requested(t, newPreVotes(&slow, newDelays(slow.Heartbeat)), c.ctx, c.isCandidate,
				func(n int) (raft.RequestPreVoteResponse, error) {
					if n < 3 {
						return raft.RequestPreVoteResponse{Term: 4}, nil
					}
					return c.last, c.err
				})
			if granted != c.granted || n != c.asks || !errors.Is(err, c.err) {
				t.Errorf("%s: granted %v after asking %d times, %v", c.name, granted, n, err)
			}
		}
	})
}

func TestPreVotes_EndWithTheRound(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		began := time.Now()
		granted, n, err := requested(t, newPreVotes(&slow, newDelays(slow.Heartbeat)), t.Context(), always,
			func(int) (raft.RequestPreVoteResponse, error) {
				return raft.RequestPreVoteResponse{Term: 4}, nil
			})
		if granted || err != nil || n < 2 || n > 20 || time.Since(began) < slow.Election/2 {
			t.Errorf("granted %v, %v, after asking %d times in %v", granted, err, n, time.Since(began))
		}
	})
}

func TestPreVotes_LetABetterCandidateGoFirst(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name   string
			rivals []*raft.RequestPreVoteRequest
			yields bool
		}{
			{"nobody else asks", nil, false},
			{"more of the log", []*raft.RequestPreVoteRequest{candidate("a", 8)}, true},
			{"less of the log", []*raft.RequestPreVoteRequest{candidate("c", 6)}, false},
			{"the same and a higher name", []*raft.RequestPreVoteRequest{candidate("c", 7)}, true},
			{"the same and a lower name", []*raft.RequestPreVoteRequest{candidate("a", 7)}, false},
			{"one of two", []*raft.RequestPreVoteRequest{candidate("d", 9), candidate("a", 3)}, true},
		} {
			v := newPreVotes(&slow, newDelays(slow.Heartbeat))
			for _, r := range c.rivals {
				v.saw(r)
			}
			granted, n, err := requested(t, v, t.Context(), always, func(int) (raft.RequestPreVoteResponse, error) {
				return raft.RequestPreVoteResponse{Term: 5, Granted: true}, nil
			})
			if !granted || err != nil || n > 1 != c.yields { // the rival does not ask again, so this node wins in the end
				t.Errorf("%s: granted %v after asking %d times, %v", c.name, granted, n, err)
			}
		}
	})
}

// A better rival that repeats its requests, but cannot win, does not prevent elections.
func TestPreVotes_DoNotYieldForEver(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		v := newPreVotes(&slow, newDelays(slow.Heartbeat))
		granted, n, err := requested(t, v, t.Context(), always, func(int) (raft.RequestPreVoteResponse, error) {
			v.saw(candidate("a", 8))
			return raft.RequestPreVoteResponse{Term: 5, Granted: true}, nil
		})
		if !granted || err != nil || n < 2 {
			t.Errorf("granted %v after asking %d times, %v", granted, n, err)
		}
	})
}
