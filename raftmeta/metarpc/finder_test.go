package metarpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/rpcerr"
	"dfs/fs"
)

func testFinder(t *testing.T, probe func(context.Context, string) error, seeds ...string) *finder {
	base, cancel := context.WithCancel(t.Context())
	f := newFinder(base, newPeers(seeds), probe, time.Second, slog.New(slog.DiscardHandler))
	t.Cleanup(func() {
		cancel()
		f.close()
	})
	return f
}

func TestLateFailure_DoesNotLoseALeaderFoundSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probes := 0
		f := testFinder(t, func(context.Context, string) error { probes++; return nil }, "a")
		find := func() leaderRef {
			v, err := f.find(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		old := find()
		f.dropLeader(old, "", errAttemptTimeout)
		again := find() // the same address, found again
		f.dropLeader(old, "", errAttemptTimeout)
		if v := find(); v != again || probes != 2 {
			t.Errorf("the leader is %+v after %d probes, want %+v after 2", v, probes, again)
		}
	})
}

func TestFinder_LogsTheLeaderOnlyWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testFinder(t, func(context.Context, string) error { return nil }, "a")
		log := &bytes.Buffer{}
		f.log = slog.New(slog.NewTextHandler(log, nil))
		for i := range 3 {
			v, err := f.find(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if lines := strings.Count(log.String(), "leader found"); lines != i {
				t.Errorf("%d lines after the leader was found %d times", lines, i+1)
			}
			f.dropLeader(v, "", errAttemptTimeout)
		}
	})
}

func TestSearch_EndsWithItsLastWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		f := testFinder(t, func(context.Context, string) error { probes.Add(1); return fs.ErrUnavailable }, "a")
		first, giveUp := context.WithCancel(t.Context())
		second, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for _, ctx := range []context.Context{first, second} {
			go func() {
				if _, err := f.find(ctx); err == nil || errors.Is(err, fs.ErrClosed) {
					t.Errorf("find returned %v, want the error of its context", err)
				}
			}()
		}
		time.Sleep(time.Second)
		giveUp()
		synctest.Wait()
		before := probes.Load()
		time.Sleep(time.Second)
		if probes.Load() == before {
			t.Error("the search ended when its first waiter left")
		}
		time.Sleep(5 * time.Second)
		before = probes.Load()
		time.Sleep(time.Minute)
		if probes.Load() != before {
			t.Error("the search continues although nobody waits")
		}
	})
}

func TestLongOutage_EndsWithTheLeadersReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var back atomic.Bool
		f := testFinder(t, func(ctx context.Context, _ string) error {
			select { // a round trip
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
			if !back.Load() {
				return fs.ErrUnavailable
			}
			return nil
		}, "a")
		time.AfterFunc(time.Hour, func() { back.Store(true) })
		start := time.Now()
		if _, err := f.find(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > time.Hour+2*retryDelayMax {
			t.Errorf("the leader was found after %v", took)
		}
	})
}

func TestRound_GoesWhereAnswersPointButNotInCircles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := map[string]int{}
		next := map[string]string{"a": "b", "b": "c", "c": "a"}
		f := testFinder(t, func(_ context.Context, addr string) error {
			asked[addr]++
			return &fs.NotLeaderError{Leader: next[addr]}
		}, "a")
		if addr, _ := f.round(t.Context(), time.Now(), time.Second); addr != "" {
			t.Errorf("found the leader %s, but all nodes are followers", addr)
		}
		for addr := range next {
			if asked[addr] != 1 {
				t.Errorf("%s was probed %d times in one round, want once", addr, asked[addr])
			}
		}
	})
}

func TestPeers_KeepTheSeedsAndTheLatestMembers(t *testing.T) {
	p := newPeers([]string{"seed", "a"})
	p.learn([]fs.NodeInfo{{Addr: "dead", State: fs.NodeDead}, {Addr: "a", State: fs.NodeAlive},
		{Addr: "left", State: fs.NodeLeft}, {}})
	p.learn(nil) // no news
	if got := p.list(); len(got) != 3 || got[0] != "a" || got[1] != "dead" || got[2] != "seed" {
		t.Errorf("the peers are %v, want a, dead and seed", got)
	}
	many := make([]fs.NodeInfo, 10*peersMax)
	for i := range many {
		many[i] = fs.NodeInfo{Addr: fmt.Sprint("node", i), State: fs.NodeAlive}
	}
	p.learn(many)
	if got := p.list(); len(got) != peersMax+2 {
		t.Errorf("%d peers are kept, want the limit and the configured ones", len(got))
	}
}

func TestSlowFollower_IsLeftAloneMostOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const search, answer = 10 * time.Second, 200 * time.Millisecond
		var probes atomic.Int64
		f := testFinder(t, func(context.Context, string) error {
			probes.Add(1)
			time.Sleep(answer)
			return &fs.NotLeaderError{}
		}, "a")
		ctx, cancel := context.WithTimeout(t.Context(), search)
		defer cancel()
		_, err := f.find(ctx)
		if busy := time.Duration(probes.Load()) * answer; err == nil || busy > search/5 || busy < search/10 {
			t.Errorf("the follower was busy for %v of %v: %v", busy, search, err)
		}
	})
}

func TestLongSearch_SlowsDownBesideANodeThatDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		f := testFinder(t, func(ctx context.Context, addr string) error {
			if addr == "overloaded" {
				<-ctx.Done()
				return ctx.Err()
			}
			probes.Add(1)
			return &fs.NotLeaderError{}
		}, "overloaded", "follower")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := f.find(ctx); err == nil || probes.Load() < 60 || probes.Load() > 3*60 {
			t.Errorf("the follower was asked %d times in a minute: %v", probes.Load(), err)
		}
	})
}

func TestCallWithoutALeader_SaysThatThereIsNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		n.serve("a", follower(""))
		c := n.client("a", "dead")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := c.Accounts(ctx); err == nil || !strings.Contains(err.Error(), "sees no quorum") {
			t.Errorf("a call at the leader: %v", err)
		}
	})
}

func TestNodeThatRefusesACall_IsNotSaidToBeDown(t *testing.T) {
	for want, cause := range map[string]error{
		"sees no quorum":     rpcerr.ToStatus(&fs.NotLeaderError{}),
		"no node can serve":  rpcerr.ToStatus(fs.ErrUnavailable),
		"is dfsnode running": io.EOF,
	} {
		err := firstReply([]string{"a", "dead"}, func(addr string) (bool, error) {
			return retryable(map[string]error{"a": cause, "dead": io.EOF}[addr])
		})
		if !errors.Is(err, fs.ErrUnavailable) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
