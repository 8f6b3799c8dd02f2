// Command realworker is the worker for the workouts that need Badger or gRPC. It runs in real time,
// and is built without the changes of package seeded, so Go's cache has its libraries already.
package main

import (
	"encoding/json"
	"os"

	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/workout"
	"dfs/test/sim/internal/workout/stores"
)

var workouts = map[string]func(*workout.Run){"badger": stores.Badger, "network": stores.Network, "catalog": stores.Catalog}

func main() {
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var r plan.Request
		must.Do(in.Decode(&r))
		if r.Plan == nil {
			r.Plan = plan.DrawWorkout(r.Seed)
		}
		env, dir := cluster.NewEnv(r.Plan.Seed, nil), must.Get(os.MkdirTemp("", "workout"))
		if r.Trace {
			env.Trace = os.Stderr
		}
		reply := func(result plan.Result) {
			_ = os.RemoveAll(dir) // the runner removes what is left
			must.Do(json.NewEncoder(os.Stdout).Encode(result))
		}
		reply(workout.Do(workouts[r.Plan.Workout], r.Plan, env, dir, func(failure plan.Result) {
			reply(failure)
			os.Exit(1)
		}))
	}
}
