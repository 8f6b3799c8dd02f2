package world

import (
	"time"

	"dfs/test/knob"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/rules"
	"dfs/test/sim/internal/seeded"
	"dfs/test/sim/internal/storage"
	"dfs/test/sim/internal/workout"
	"dfs/test/sim/internal/workout/mounts"
	"dfs/test/sim/internal/workout/tables"
)

// workouts has those of plan.Workouts that run in fake time.
var workouts = map[string]func(*workout.Run){
	"upkeep": storage.Workout, "blobs": tables.Blobs, "commands": tables.Commands, "leases": tables.Leases,
	"locks": mounts.Locks, "data": mounts.Data, "names": mounts.Names, "losses": mounts.Losses, "rights": rules.Workout,
	"witness": storage.WitnessWorkout, "writers": mounts.Writers, "accepted": mounts.Accepted,
}

func runWorkout(p *plan.Plan, cfg Config) plan.Result {
	env := cluster.NewEnv(p.Seed, cfg.Trace)
	knob.Limits = map[string]int{}
	if d := env.Dice("limits"); d.IntN(2) == 0 {
		knob.Limits = seeded.DrawLimits(d)
	}
	seeded.Start(p.Seed, (&staller{env: env, plan: p, record: &plan.Plan{}, on: p.Has(stalls)}).beforeLock)
	defer seeded.Stop()
	defer time.Sleep(time.Hour) // all messages arrive
	return workout.Do(workouts[p.Workout], p, env, cfg.Dir, cfg.Abort)
}
