package metarpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
)

const (
	probeStagger = 100 * time.Millisecond // delay between starting two probes of a round
	// timeout of a probe in the first round; it doubles with every round
	probeTimeoutMin = 400 * time.Millisecond
)

type probeResult struct {
	addr string
	err  error
	took time.Duration
}

// rest returns how long to wait before the node is probed again. A follower that answers slowly is
// overloaded, perhaps by many mounts that all search for the leader. The longer its reply took, the
// longer the wait.
func (a probeResult) rest() time.Duration {
	const factor, most = 8, 3 * time.Second
	if !errors.Is(a.err, fs.ErrNotLeader) {
		return 0
	}
	return min(factor*a.took, most)
}

// round probes all peers, each a little after the previous one, and also the addresses that they
// name as the leader. It returns the address of the leader, or "" if no peer leads. While a peer
// has not replied to its first probe (it may be partitioned), round repeats the probes of the others,
// because one of them may become the leader. All probes have ended when it returns. rest is the time
// to wait before the next round: the smallest probeResult.rest among the followers that replied.
func (f *finder) round(ctx context.Context, searchBegan time.Time, timeout time.Duration) (leader string, rest time.Duration) {
	todo := f.candidates()
	tried := map[string]bool{}
	replies := make(chan probeResult, len(todo)+peersMax)
	ctx, cancel := context.WithCancel(ctx)
	running, first := 0, 0
	again := make(chan string, cap(replies))
	defer func() {
		cancel()
		for ; running > 0; running-- {
			<-replies
		}
	}()
	launch := func(addr string) {
		if !tried[addr] {
			tried[addr] = true
			first++
		}
		running++
		go func() {
			began := time.Now()
			err := f.probeOnce(ctx, addr, timeout)
			replies <- probeResult{addr, err, time.Since(began)}
		}()
	}
	next := time.NewTimer(0)
	defer next.Stop()
	replied := map[string]bool{}
	for leader == "" && (first > 0 || len(todo) > 0) {
		select {
		case a := <-replies:
			running--
			if !replied[a.addr] {
				replied[a.addr] = true
				first--
			}
			if a.err == nil {
				leader = a.addr
				break
			}
			if ctx.Err() == nil { // otherwise the search has ended the probe, and the last cause says more
				f.recordCause(a)
			}
			if r := a.rest(); r > 0 {
				rest = min(r, cmp.Or(rest, r))
			}
			time.AfterFunc(max(probePause(searchBegan), a.rest()), func() { again <- a.addr })
			if hint := hintOf(a.err); hint != "" && !tried[hint] && len(tried) < peersMax {
				launch(hint)
			}
			next.Reset(0) // start the next probe at once
		case addr := <-again:
			launch(addr)
		case <-next.C:
			for len(todo) > 0 && tried[todo[0]] {
				todo = todo[1:]
			}
			if len(todo) > 0 {
				launch(todo[0])
				next.Reset(probeStagger)
			}
		}
	}
	return leader, rest
}

// candidates returns the hinted address, which is used only once, and all peers.
func (f *finder) candidates() []string {
	f.mu.Lock()
	hint := f.hint
	f.hint = ""
	f.mu.Unlock()
	list := f.peers.list()
	if hint != "" {
		list = slices.Insert(list, 0, hint)
	}
	return list
}

func (f *finder) probeOnce(ctx context.Context, addr string, timeout time.Duration) error {
	pctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := f.probe(pctx, addr)
	if err != nil && (pctx.Err() != nil || errors.Is(err, errAttemptTimeout)) {
		return noReply(timeout)
	}
	return err
}

func (f *finder) recordCause(a probeResult) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recordCauseLocked(a.addr, a.err)
}

func (f *finder) recordCauseLocked(addr string, cause error) {
	if len(f.causes) > 2*peersMax {
		clear(f.causes)
	}
	f.causes[addr] = cause
}

// report lists the last error of each peer, for the error message of a call that found no leader.
func (f *finder) report() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var lines []string
	summary := ""
	for addr, err := range f.causes {
		if knowsNoLeader(err) {
			summary = noQuorum
		}
		lines = append(lines, fmt.Sprintf("%s: %v", addr, err))
	}
	if len(lines) == 0 {
		return "no peer has answered yet"
	}
	slices.Sort(lines)
	return summary + strings.Join(lines, "; ")
}

// noQuorum begins the causes of a failure if a node has replied that it knows no leader.
const noQuorum = "a node answers, but sees no quorum: "

func knowsNoLeader(err error) bool {
	e, ok := errors.AsType[*fs.NotLeaderError](err)
	return ok && e.Leader == ""
}

func noReply(d time.Duration) error {
	return fmt.Errorf("no answer within %v: %w", d, fs.ErrTimeout)
}

func hintOf(err error) string {
	if e, ok := errors.AsType[*fs.NotLeaderError](err); ok {
		return e.Leader
	}
	return ""
}
