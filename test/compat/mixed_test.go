package compat

import (
	"slices"
	"testing"
	"time"

	"dfs/raftmeta/state"
	"dfs/test/dice"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/torture"
)

// A mount of a release and two of today run a round of the torture with each focus, at each
// stage of an upgrade. They write the same files and directories, share a lock, and walk and remove
// each other's trees. Every byte and every answer is checked.
func TestOldAndNewMounts_AreAsOneMachine(t *testing.T) {
	forEachRelease(t, harness.Releases[1:], playWithOldMount)
}

// oldMountVariant is a way around the known bugs of a release. The variants share the rounds.
type oldMountVariant struct {
	name    string
	crew    *torture.Crew
	without []torture.Kind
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
	second, third := c.Mount().Dir, c.Mount().Dir
	crewWith := func(program string) *torture.Crew {
		crew := must.Get(torture.NewCrew([torture.Mounts]string{c.MountBy(program, nil).Dir, second, third}))
		t.Cleanup(func() { must.Succeed(t, crew.Close()) })
		return crew
	}
	variants := []oldMountVariant{{"as released", crewWith(r.Program(t, "dfsmount")), r.GetsWrong()}}
	if len(r.GetsWrong()) > 0 {
		variants = append(variants, oldMountVariant{"patched", crewWith(r.MendedMount(t)), nil})
	}
	plan := torture.Plan{Seed: dice.Rand().Uint64(), AloneFor: 200 * time.Millisecond, OldMount: true}
	rounds := 0
	play := func(stage string) {
		began := time.Now()
		var result torture.Result
		slices.Reverse(variants) // each focus meets each variant
		for i, focus := range torture.Focuses[1:] {
			v := variants[i%len(variants)]
			plan.Focus, plan.Without = focus, v.without
			rounds++
			round, err := v.crew.Play(plan.Round(rounds), torture.Injection{Name: stage + ", old mount " + v.name})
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
