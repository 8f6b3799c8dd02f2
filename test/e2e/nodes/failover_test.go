package nodes

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// killsEnv is an environment variable with the number of times to kill the leader. It is meant for
// measurements; each time takes about ten seconds.
const killsEnv = "DFS_E2E_LEADER_KILLS"

func leaderKills(t *testing.T) int {
	t.Helper()
	env := os.Getenv(killsEnv)
	if env == "" {
		return 3
	}
	n, err := strconv.Atoi(env)
	if err != nil {
		t.Fatalf("%s: %v", killsEnv, err)
	}
	return n
}

func TestLeaderKilledAgainAndAgain_NothingStaleAndNothingSyncedLost(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	a, b := c.Mount(), c.Mount()
	work := agent.Start(t)
	work.Do(agent.Request{Do: "load", Path: a.Dir, To: b.Dir})
	var all [2][]time.Duration
	for range leaderKills(t) {
		told(t, work) // resets the counts, so that only the time after the kill matters
		leader := c.Leader()
		leader.Kill()
		killed := told(t, work)
		c.Leader()
		round := stalls(t, work, killed)
		for m := range all {
			all[m] = append(all[m], longest(round, m))
		}
		t.Logf("%s was killed: the longest stalls were %s and %s", leader.Name, longest(round, 0), longest(round, 1))
		leader.Restart()
		c.WaitFormed(3)
	}
	for _, s := range decode(t, work.Do(agent.Request{Do: "unload"})) {
		t.Logf("mount %d: %s: %d operations", s.Mount, s.Name, s.Count)
	}
	summarize(t, all)
}

// summarize logs quantiles of the longest stall per fault, for each mount.
func summarize(t *testing.T, all [2][]time.Duration) {
	t.Helper()
	for m, list := range all {
		slices.Sort(list)
		t.Logf("mount %d: longest stall of each fault: p50 %s, p99 %s", m, list[len(list)/2], list[len(list)*99/100])
	}
}

// A leader that is disconnected cannot tell anybody that it has gone. The next leader grants no
// lease before every mount has contacted it, including mounts without any work.
func TestLeaderCutOff_IsLeftSoon(t *testing.T) {
	tier.Timing.Test(t)
	c, fabric := harness.StartNetnsCluster(t, 3)
	a, b := c.MountAt("mount0"), c.MountAt("mount1")
	c.MountAt("idle")
	work := agent.Start(t)
	work.Do(agent.Request{Do: "load", Path: a.Dir, To: b.Dir})
	var all [2][]time.Duration
	for range leaderKills(t) {
		told(t, work)
		leader := c.Leader()
		fabric.Cut(leader)
		cut := told(t, work)
		round := stalls(t, work, cut)
		for m := range 2 {
			stall := longest(round, m)
			all[m] = append(all[m], stall)
			t.Logf("%s was disconnected: the longest stall of mount %d was %s", leader.Name, m, stall)
			if stall > 5*time.Second { // half of the session timeout
				t.Errorf("mount %d has stalled for %s", m, stall)
			}
		}
		fabric.Heal(leader)
		c.WaitFormed(3)
	}
	work.Do(agent.Request{Do: "unload"})
	summarize(t, all)
}

// stalls waits until all workers make progress again after a fault, and returns the longest gap of
// each since the fault.
func stalls(t *testing.T, work *agent.Agent, since []agent.WorkerReport) []agent.WorkerReport {
	t.Helper()
	round := slices.Clone(since)
	must.Eventually(t, agent.WaitMax, func() error {
		now := told(t, work)
		for i := range round {
			round[i].Gap = max(round[i].Gap, now[i].Gap)
		}
		return progress(since, now)
	})
	return round
}

// told returns what the workers have done since the last call. It fails the test if a worker has
// found an error.
func told(t *testing.T, work *agent.Agent) []agent.WorkerReport {
	t.Helper()
	return decode(t, work.Do(agent.Request{Do: "tell"}))
}

func decode(t *testing.T, text string) (list []agent.WorkerReport) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		t.Fatal(err)
	}
	for _, s := range list {
		if s.Err != "" {
			t.Fatalf("mount %d: %s: %s", s.Mount, s.Name, s.Err)
		}
	}
	return list
}

// progress returns nil if each worker has done some operations since before.
func progress(before, now []agent.WorkerReport) error {
	for i, s := range now {
		if s.Count < before[i].Count+3 {
			return fmt.Errorf("mount %d: %s has done only %d operations since the fault", s.Mount, s.Name,
				s.Count-before[i].Count)
		}
	}
	return nil
}

// longest returns the longest gap of a mount's workers.
func longest(list []agent.WorkerReport, mount int) (d time.Duration) {
	for _, s := range list {
		if s.Mount == mount {
			d = max(d, s.Gap)
		}
	}
	return d.Round(time.Millisecond)
}
