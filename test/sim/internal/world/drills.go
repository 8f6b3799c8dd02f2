package world

import (
	"time"

	"dfs/test/knob"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/drill"
	"dfs/test/sim/internal/drill/mounts"
	"dfs/test/sim/internal/drill/tables"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/rules"
	"dfs/test/sim/internal/seeded"
	"dfs/test/sim/internal/storage"
)

// drills has those of plan.Drills that run in fake time.
var drills = map[string]func(*drill.Run){
	"upkeep": storage.Drill, "blobs": tables.Blobs, "commands": tables.Commands, "leases": tables.Leases,
	"locks": mounts.Locks, "data": mounts.Data, "names": mounts.Names, "losses": mounts.Losses, "rights": rules.Drill,
}

func runDrill(p *plan.Plan, cfg Config) plan.Result {
	env := cluster.NewEnv(p.Seed, cfg.Trace)
	knob.Limits = map[string]int{}
	if d := env.Dice("limits"); d.IntN(2) == 0 {
		knob.Limits = seeded.DrawLimits(d)
	}
	seeded.Start(p.Seed, (&staller{env: env, plan: p, record: &plan.Plan{}, on: p.Has(stalls)}).beforeLock)
	defer seeded.Stop()
	defer time.Sleep(time.Hour) // all messages arrive
	return drill.Do(drills[p.Drill], p, env, cfg.Dir, cfg.Abort)
}
