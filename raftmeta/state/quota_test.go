package state_test

import (
	"math/rand/v2"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
)

// The quota scan runs in small steps, between random commands that also set and remove quotas.
// Check counts the usage again after every command. In the end the scan must finish.
func TestQuotas_UsageEqualsARecountAfterEveryCommand(t *testing.T) {
	t.Parallel()
	runs, steps := 60, 300
	if testing.Short() {
		runs = 10
	}
	saw := map[string]int{}
	for seed := range uint64(runs) {
		chance := rand.New(rand.NewPCG(seed, 7)).IntN
		g := statetest.NewGenerator(chance)
		g.EnableQuotas = chance(3) > 0 // otherwise an older state, whose inodes the quota scan must count
		g.QuotaScanInodes = 1 + chance(3)
		kv, index := state.NewMemory(), uint64(0)
		do := func(cmd command.Command) state.Reply {
			index++
			reply, err := state.Apply(kv, index, cmd)
			if err == nil {
				err = state.Check(kv)
			}
			if err != nil {
				t.Fatalf("seed %d, command %d, %T %+v: %v", seed, index, cmd, cmd, err)
			}
			return reply
		}
		for range steps {
			cmd := g.Next()
			reply := do(cmd)
			g.Observe(cmd, reply)
			if reply.Tx != nil && reply.Tx.Err != fs.CodeOK {
				saw[fs.FromCode(reply.Tx.Err).Error()]++
			}
			list, err := state.NewView(kv).Quotas(fs.QuotaID{}, fs.QuotasMax, true)
			if err != nil {
				t.Fatal(err)
			}
			for _, q := range list {
				if saw[q.State]++; q.ID.Group {
					saw["group "+q.State]++
				}
			}
		}
		for left := 10_000; ; left-- {
			more, err := state.NewView(kv).QuotaScanning()
			if err != nil || left == 0 {
				t.Fatalf("seed %d: the quota scan does not finish (%v)", seed, err)
			}
			if !more {
				break
			}
			do(&command.QuotaScan{Inodes: 1})
		}
	}
	t.Log(saw)
	for _, want := range []string{fs.QuotaCounted, fs.QuotaCounting, fs.QuotaWaiting, fs.QuotaLeaving,
		"group " + fs.QuotaCounting, fs.ErrQuota.Error(), fs.ErrCrossDevice.Error()} {
		if saw[want] == 0 {
			t.Errorf("%q has not occurred: the test does not cover it", want)
		}
	}
}
