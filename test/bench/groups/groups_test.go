package main

import (
	"math"
	"strings"
	"testing"
	"time"
)

func sample() *params {
	return &params{files: 1e9, subtrees: 5000, skew: 0.8, groups: 20, nodes: 50, zones: 5, calls: 50_000,
		writes: 0.3, cores: 2, seed: 1,
		leaderCPU: 150 * time.Microsecond, followerCPU: 50 * time.Microsecond, stateBytes: 400, failover: time.Second}
}

func TestCluster_HasEverythingOnce(t *testing.T) {
	p := sample()
	c := newCluster(p)
	files, calls := 0.0, 0.0
	for i, g := range c.groups {
		files, calls = files+g.files, calls+g.calls
		zones := map[int]bool{}
		for _, n := range g.nodes {
			zones[c.zone(n)] = true
		}
		if len(g.nodes) != voters || len(zones) != voters {
			t.Errorf("group %d is on the nodes %v", i, g.nodes)
		}
	}
	if math.Abs(files/p.files-1) > 1e-9 || math.Abs(calls/p.calls-1) > 1e-9 {
		t.Errorf("the groups have %g files and %g calls", files, calls)
	}
}

// While nothing fails, nobody waits. When a leader fails, its calls wait until the next one serves, and
// a bit longer. If the nodes are too weak, calls wait more and more.
func TestPlay_FollowsTheFailure(t *testing.T) {
	p := sample()
	if r := newCluster(p).play(10 * time.Second); r.delayed != 0 {
		t.Errorf("without a failure: %+v", r)
	}
	c := newCluster(p)
	c.fail(c.busiest())
	if r := c.play(10 * time.Second); r.longest < 700*time.Millisecond || r.longest > 1400*time.Millisecond ||
		r.normal < r.longest || r.normal > 3*time.Second {
		t.Errorf("after the failure of a leader: %+v", r)
	}
	p.cores = 0.05
	if r := newCluster(p).play(10 * time.Second); r.normal != -1 {
		t.Errorf("without enough processors: %+v", r)
	}
}

func TestRun_RefusesImpossibleClusters(t *testing.T) {
	for _, change := range []func(*params){func(p *params) { p.nodes = 4 }, func(p *params) {
		p.groups = 0
	}, func(p *params) { p.calls = math.NaN() }, func(p *params) { p.zones = 0 }} {
		p := sample()
		change(p)
		if err := run(p, &strings.Builder{}); err == nil {
			t.Errorf("%+v is accepted", p)
		}
	}
}
