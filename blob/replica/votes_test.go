package replica

import (
	"slices"
	"testing"

	"dfs/blob"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestUpkeep_GivesUpNoCopyIfANodeHasLostItsDiskMeanwhile(t *testing.T) {
	drain := func(w *world) { w.nodes["c"].drains = true }
	for name, c := range map[string]struct {
		begin func(*world)
		loser fs.NodeID
	}{
		"the target of a move": {drain, "d"},
		"a node that stays":    {drain, "b"},
		"a node of a stripe":   {func(w *world) { w.code = stripe.Code{Data: 2, Parity: 2} }, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "a", "b", "c", "d")
			defer w.close()
			w.decide(&command.RaiseLevel{Level: state.LevelVoidVotes})
			blobs := written(w, w.newWriter(), 2, "a", "b", "c")
			c.begin(w)
			proposals := 0
			w.proposed = func(command.Command) {
				proposals++
				w.decide(&command.VoidVotes{Node: c.loser})
			}
			w.round()
			w.round()
			for _, p := range blobs {
				if got := w.replicas(p.id); proposals == 0 || !slices.Equal(got, w.ids[:3]) {
					t.Errorf("after %d proposals the blob is on %v", proposals, got)
				}
			}
		})
	}
}

func TestLateVote_StaysUntilTheListedCopiesAreSound(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	p, late := written(w, w.newWriter(), 1, "a", "b", "c")[0], w.nodes["d"]
	must.Get(late.disk.Stage(t.Context(), blob.Tx{ID: p.tx, Epoch: p.m.session.Epoch}, blobOf(p.id)))
	for _, stays := range []bool{true, false} {
		w.nodes["b"].disk.Damage(p.id, 0) // the second flip undoes the first
		must.Succeed(t, late.keeper.settler.Sweep(t.Context()))
		if late.has(p.id) != stays {
			t.Errorf("a listed copy is damaged: %v; the late one exists: %v", stays, !stays)
		}
	}
}

func TestStage_MakesAsManyCopiesAsTheBlobAsksFor(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d", "e")
	defer w.close()
	b := blobOf(fs.BlobID{Session: 1, Counter: 1})
	b.Copies = 4
	if voters := must.Get(w.nodes["a"].set.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}}, b)); len(voters) != 4 {
		t.Errorf("%v have voted", voters)
	}
}

// A member of an older version could not read the command, or would apply it differently.
func TestUpkeep_NamesNoIndexBeforeVotesCanBeVoid(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelVoidVotes - 1})
	written(w, w.newWriter(), 1, "a", "b")
	w.nodes["a"].keeper.repairer.Round(t.Context())
	if cmd, ok := w.log[w.end()-1].cmd.(*command.SetReplicas); !ok || cmd.CheckedAfter != 0 {
		t.Errorf("the last command is %+v", w.log[w.end()-1].cmd)
	}
}
