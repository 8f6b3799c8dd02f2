// Command worker runs plans on one processor. It reads plan.Request from its standard input, and
// writes plan.Result, both as JSON. It exits after the first failure. Package runner builds it.
package main

import (
	"crypto/rand"
	"encoding/json"
	"log"
	"os"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/seeded"
	"dfs/test/sim/internal/world"
)

// memoryMax ends a run that allocates without end, bytes.
const memoryMax = 3 << 30

func main() {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)              // a collection would reorder goroutines, so serve collects between runs
	debug.SetMemoryLimit(memoryMax / 3) // only the model's search, after the run, needs that much
	check(syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memoryMax, Max: memoryMax}))
	check(seeded.CheckMaps())
	_ = rand.Text() // its first call starts a timer, which would make the first run differ from later ones
	all := func(_, _ string) (bool, error) { return true, nil }
	testing.Main(all, []testing.InternalTest{{Name: "worker", F: serve}}, nil, nil) // synctest needs a test
}

func serve(t *testing.T) {
	for in := json.NewDecoder(os.Stdin); in.More(); collect(0) {
		var r plan.Request
		check(in.Decode(&r))
		if r.Plan == nil {
			r.Plan = world.Draw(r.Seed)
		}
		dir, err := os.MkdirTemp("", "rescue")
		check(err)
		cfg := world.Config{Dir: dir, Abort: func(result plan.Result) {
			reply(result)
			os.Exit(1)
		}}
		if r.Trace {
			cfg.Trace = os.Stderr
		}
		var result plan.Result
		synctest.Test(t, func(*testing.T) { result = world.Run(r.Plan, cfg) })
		check(os.RemoveAll(dir))
		reply(result)
	}
}

// collect frees the memory of a run. Go starts goroutines with the average stack that its last
// collection has seen. The large frame raises that, which spares most of them the growth of theirs.
//
//go:noinline
func collect(i int) byte {
	var frame [96 << 10]byte
	runtime.GC()
	return frame[i]
}

func reply(r plan.Result) { check(json.NewEncoder(os.Stdout).Encode(r)) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
