package state_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/tier"
)

// The quota scan runs in small steps, between random commands that also set and remove quotas.
// Check counts the usage again after every command. In the end the scan must finish.
func TestQuotas_UsageEqualsARecountAfterEveryCommand(t *testing.T) {
	tier.Slow.Test(t)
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

func TestQuota_AcknowledgedChangesMayExceedItByAMargin(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelOverdraft})
	c.limit(fs.QuotaOf{User: true, UID: 7}, 0, 1)
	next := fs.Ino(2)
	create := func(count int, acknowledged bool) fs.Code {
		tx := c.newTx()
		for tx.Acknowledged = acknowledged; len(tx.Ops) < count; next++ {
			tx.Ops = append(tx.Ops, &fs.Create{Parent: 1, Name: fmt.Sprint(next), Ino: next, Type: fs.TypeRegular, UID: 7})
		}
		return c.do(tx).Tx.Err
	}
	c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: 10_000})
	got := []fs.Code{create(1, false), create(1, false), create(4096, true), create(4096, true), create(1, true)}
	if want := []fs.Code{fs.CodeOK, fs.CodeQuota, fs.CodeOK, fs.CodeOK, fs.CodeQuota}; !slices.Equal(got, want) {
		t.Errorf("the outcomes are %v, want %v", got, want)
	}
}
