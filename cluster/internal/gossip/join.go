package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"dfs/cluster/internal/endpoint"
	"dfs/fs"
	"dfs/fs/retry"
)

// Joining never stops. memberlist forgets dead nodes after half a minute, so after a longer
// partition no node would contact the other side again.
const (
	joinDelayMin      = 200 * time.Millisecond
	joinDelayMax      = 3 * time.Second  // while no other member is alive
	rejoinDelay       = 5 * time.Second  // while other members are alive
	joinTargetsMax    = 8                // addresses tried in one round
	lookupWait        = 2 * time.Second  // a slower lookup serves a later round
	aloneWarnAfter    = 10 * time.Second // joins fail normally while the other nodes are starting
	aloneWarnInterval = time.Minute      // between two warnings
)

// joinLoop contacts the configured addresses and dead members until ctx ends.
func (r *Ring) joinLoop(ctx context.Context) {
	wait := retry.Backoff{Min: joinDelayMin, Max: joinDelayMax}
	complain := time.Now().Add(aloneWarnAfter)
	complainOfNames := complain
	warn := func(next *time.Time, msg string, args ...any) {
		if now := time.Now(); now.After(*next) && r.alone() {
			*next = now.Add(aloneWarnInterval)
			r.log.Warn(msg, args...)
		}
	}
	for ctx.Err() == nil {
		configured, unknown := lookup(ctx, r.cfg.Join)
		if unknown != nil && ctx.Err() == nil {
			warn(&complainOfNames, "cannot look up names of --join, trying again", "err", unknown)
		}
		targets := r.joinTargets(configured)
		joined := 0
		for _, addr := range targets {
			if ctx.Err() != nil {
				return
			}
			n, err := r.list.Join([]string{addr})
			joined += n
			if err != nil {
				r.log.Debug("join failed, trying again later", "gossip", addr, "err", err)
				warn(&complain, "no other node answers yet, trying again; if the error is EOF, "+
					"the other node may have another gossip key", "gossip", addr, "err", err)
			}
		}
		if joined < len(targets) && r.alone() {
			_ = wait.Sleep(ctx)
			continue
		}
		wait.Reset()
		// random, so that nodes started together do not call at the same moments
		_ = retry.Sleep(ctx, rand.N(rejoinDelay))
	}
}

// joinTargets returns addresses to contact, in random order: those configured and those of dead
// members, unless a living member is known there.
func (r *Ring) joinTargets(configured []string) []string {
	covered := map[string]bool{r.gossip: true}
	var wanted []string
	for _, m := range r.Details() {
		switch m.State {
		case fs.NodeAlive, fs.NodeSuspect:
			covered[m.Gossip] = true
		case fs.NodeDead:
			wanted = append(wanted, m.Gossip)
		}
	}
	wanted = append(wanted, configured...)
	var targets []string
	for _, addr := range wanted {
		if !covered[addr] {
			covered[addr] = true
			targets = append(targets, addr)
		}
	}
	rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	return targets[:min(len(targets), joinTargetsMax)]
}

// lookup resolves each host:port to ip:port. The error is about the names that have no address now.
func lookup(ctx context.Context, hostports []string) (addrs []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupWait)
	defer cancel()
	for i, answer := range endpoint.Names.LookupAll(ctx, hostports) {
		a := <-answer
		err = errors.Join(err, a.Err)
		_, port, _ := net.SplitHostPort(hostports[i]) // a.Err has the error
		for _, ip := range a.IPs {
			addrs = append(addrs, net.JoinHostPort(ip.String(), port))
		}
	}
	return addrs, err
}

// alone reports whether no other member is alive.
func (r *Ring) alone() bool {
	return !slices.ContainsFunc(r.Details(), func(m Member) bool { return m.ID != r.cfg.Node && m.State.Works() })
}
