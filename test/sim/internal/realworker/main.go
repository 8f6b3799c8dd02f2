// Command realworker is the worker for the drills that need Badger or gRPC. It runs in real time,
// and is built without the changes of package seeded, so Go's cache has its libraries already.
package main

import (
	"encoding/json"
	"os"

	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/drill"
	"dfs/test/sim/internal/drill/stores"
	"dfs/test/sim/internal/plan"
)

var drills = map[string]func(*drill.Run){"badger": stores.Badger, "network": stores.Network, "catalog": stores.Catalog}

func main() {
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var r plan.Request
		must.Do(in.Decode(&r))
		if r.Plan == nil {
			r.Plan = plan.DrawDrill(r.Seed)
		}
		env, dir := cluster.NewEnv(r.Plan.Seed, nil), must.Get(os.MkdirTemp("", "drill"))
		if r.Trace {
			env.Trace = os.Stderr
		}
		reply := func(result plan.Result) {
			_ = os.RemoveAll(dir) // the runner removes what is left
			must.Do(json.NewEncoder(os.Stdout).Encode(result))
		}
		reply(drill.Do(drills[r.Plan.Drill], r.Plan, env, dir, func(failure plan.Result) {
			reply(failure)
			os.Exit(1)
		}))
	}
}
