package compat

import (
	"testing"
	"time"

	"dfs/raftmeta/state"
	"dfs/test/dice"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/torture"
)

// A mount of the release and two of today run a round of the torture with each focus, at each
// stage of an upgrade. They write the same files and directories, share a lock, and walk and remove
// each other's trees. Every byte and every answer is checked.
func TestOldAndNewMounts_AreAsOneMachine(t *testing.T) {
	withNewestRelease(t, playWithOldMount)
}

func playWithOldMount(t *testing.T, r *harness.Release) {
	c := r.StartCluster(t, 3, nil)
	old := c.Leader()
	for _, n := range c.Nodes {
		if n != old {
			n.Upgrade()
			c.WaitFormed(3)
		}
	}
	oldMount := c.MountBy(r.Program(t, "dfsmount"), nil)
	crew := must.Get(torture.NewCrew([torture.Mounts]string{oldMount.Dir, c.Mount().Dir, c.Mount().Dir}))
	t.Cleanup(func() { must.Succeed(t, crew.Close()) })
	plan := torture.Plan{Seed: dice.Rand().Uint64(), AloneFor: 200 * time.Millisecond}
	rounds := 0
	play := func(stage string) {
		began := time.Now()
		var result torture.Result
		for _, focus := range torture.Focuses[1:] {
			plan.Focus = focus
			rounds++
			round, err := crew.Play(plan.Round(rounds), torture.Injection{Name: stage})
			result.Add(torture.Check(round))
			if err != nil {
				t.Fatalf("%s, round %d: %v; violations: %s", stage, rounds, err, result.Violations)
			}
		}
		result.CheckAgain()
		t.Logf("%s: %d operations in %s, seed %d", stage, result.Total(), time.Since(began).Round(time.Millisecond), plan.Seed)
		for _, v := range append(result.Violations, result.Undecided()...) {
			t.Error(v)
		}
	}

	play("an old leader and two new nodes")

	old.Stop(time.Minute)
	c.Leader()
	old.Start()
	c.WaitFormed(3)
	play("a new leader and an old node")

	old.Upgrade()
	c.WaitFormed(3)
	(&cluster{Cluster: c, t: t}).awaitLevel(state.NewestLevel)
	play("new nodes")
}
