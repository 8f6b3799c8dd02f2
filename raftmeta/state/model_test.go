package state_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/dice"
	"dfs/test/tier"
)

// world applies each command to a state and to the model, and compares them.
type world struct {
	kv      *state.Memory
	model   *statetest.Model
	history history
	index   uint64
}

func newWorld() *world {
	return &world{kv: state.NewMemory(), model: statetest.NewModel(), history: history{}}
}

// apply applies a command to both, checks everything, and returns the reply of the state machine.
func (w *world) apply(cmd command.Command) (state.Reply, error) {
	w.index++
	cmd, err := command.Decode(command.EncodeTagged(cmd)) // the log would contain it in this form
	if err != nil {
		return state.Reply{}, err
	}
	got, err := state.Apply(w.kv, w.index, cmd)
	if err != nil {
		return got, err
	}
	if err := statetest.CompareAnswers(got, w.model.Apply(w.index, cmd)); err != nil {
		return got, fmt.Errorf("%T: %w", cmd, err)
	}
	if err := statetest.Compare(w.kv, w.model); err != nil {
		return got, fmt.Errorf("after %T: %w", cmd, err)
	}
	if err := state.Check(w.kv); err != nil {
		return got, fmt.Errorf("after %T: %w", cmd, err)
	}
	return got, w.history.follow(w.kv, cmd)
}

// scanPolicies makes a whole policy scan if one is due. It returns how many blobs got another policy.
func (w *world) scanPolicies() (changed int, err error) {
	view := state.NewView(w.kv)
	if raised, lowered, err := view.PolicyScanDue(); err != nil || !raised && !lowered {
		return 0, err
	}
	scan := state.NewPolicyScan(w.index, 0)
	for {
		cmd, err := scan.Next(view, 1000)
		if err != nil {
			return changed, err
		}
		if cmd == nil {
			continue
		}
		if reply, err := w.apply(cmd); err != nil || reply.Err != fs.CodeOK {
			return changed, fmt.Errorf("%+v: %+v, %w", cmd, reply, err)
		}
		if changed += len(cmd.Blobs); cmd.Done {
			return changed, nil
		}
	}
}

func TestApply_AgreesWithTheModel(t *testing.T) {
	t.Parallel()
	dice.Check(t, func(t *rapid.T) {
		g := statetest.NewGenerator(func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "n") })
		g.Remaps = true
		w := newWorld()
		for range 60 {
			cmd := g.Next()
			reply, err := w.apply(cmd)
			if err != nil {
				t.Fatalf("command %d, %+v: %v", w.index, cmd, err)
			}
			g.Observe(cmd, reply)
		}
	})
}

// Package rapid prefers small numbers and short runs. Plain random numbers allow longer runs.
func TestApply_AgreesWithTheModelOverLongRuns(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	runs, steps := 12, 400
	if testing.Short() {
		runs = 2
	}
	codes := map[string]int{}
	for seed := range uint64(runs) {
		g := statetest.NewGenerator(rand.New(rand.NewPCG(seed, 1)).IntN)
		g.Remaps = true
		g.EnableQuotas = seed%2 == 0
		w := newWorld()
		for range steps {
			cmd := g.Next()
			reply, err := w.apply(cmd)
			if err != nil {
				t.Fatalf("seed %d, command %d, %+v: %v", seed, w.index, cmd, err)
			}
			g.Observe(cmd, reply)
			countOutcomes(codes, cmd, reply)
			if w.index%8 == 0 {
				n, err := w.scanPolicies()
				if err != nil {
					t.Fatalf("seed %d, policy scan after command %d: %v", seed, w.index, err)
				}
				codes["changed policies of blobs"] += n
			}
		}
	}
	t.Log(codes)
	wanted := []string{"MakeStripe", "DissolveStripe", "end of a stripe", "changed policies of blobs"}
	for _, op := range command.OpTypes() {
		// Check changes nothing. RemoveTree has TestTrash_AgreesWithItsModel, and HoldSnapshot
		// stage_test.go. The model has no quotas and no trash, so Announce, Promise and KeepContent
		// have uploads_test.go, and EmptyTrash has trashowners_test.go.
		if !slices.Contains([]string{"Check", "RemoveTree", "HoldSnapshot", "EmptyTrash", "Announce", "Promise",
			"KeepContent"}, op.Name()) {
			wanted = append(wanted, op.Name())
		}
	}
	for _, op := range wanted {
		if codes[op] == 0 {
			t.Errorf("no %s has succeeded: the generator does not test it", op)
		}
	}
}

// countOutcomes counts the successful operations of each type, and the refusals by error.
func countOutcomes(codes map[string]int, cmd command.Command, reply state.Reply) {
	// partial: only the commands for stripes are counted
	switch cmd.(type) {
	case *command.MakeStripe, *command.DissolveStripe:
		what := reflect.TypeOf(cmd).Elem().Name()
		if end, ok := cmd.(*command.DissolveStripe); ok && end.End {
			what = "end of a stripe"
		}
		if reply.Err != fs.CodeOK {
			what += " refused: " + fs.FromCode(reply.Err).Error()
		}
		codes[what]++
	}
	tx, ok := cmd.(*command.Tx)
	if !ok || reply.Tx == nil {
		return
	}
	if reply.Tx.Err != fs.CodeOK {
		codes["refused: "+fs.FromCode(reply.Tx.Err).Error()]++
		return
	}
	for n, op := range tx.Ops {
		if _, ok := op.(*fs.Remap); ok && reply.Tx.Results[n].N == 0 {
			continue // the bytes were changed before
		}
		codes[reflect.TypeOf(op).Elem().Name()]++
	}
}
