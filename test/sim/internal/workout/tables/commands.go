// Package tables has the workouts of the pure state machines: the replicated state, and both halves of
// the lease protocol. They need neither goroutines nor time.
package tables

import (
	"reflect"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// machine is a state without a leader.
type machine struct {
	*workout.Run
	kv    *state.Memory
	index uint64
}

func (m *machine) view() state.View { return state.NewView(m.kv) }

func (m *machine) apply(cmd command.Command) state.Reply {
	m.index++
	reply, err := state.Apply(m.kv, m.index, asLogged(cmd))
	m.Notef("%d: %T %+v: %v", m.index, cmd, cmd, reply.Err)
	if tx, ok := cmd.(*command.Tx); ok {
		for _, op := range tx.Ops {
			m.Notef("    %T %+v", op, op)
		}
	}
	if m.Must("state", err); m.index%16 == 0 {
		m.Must("fsck", state.Check(m.kv))
	}
	return reply
}

func asLogged(cmd command.Command) command.Command {
	return must.Get(command.Decode(command.EncodeTagged(cmd)))
}

// Commands applies all kinds of commands, also invalid ones, to the state machine and to the model of
// package statetest. A mount that knows some of the records must predict the same results.
func Commands(r *workout.Run) {
	m, model, g := &machine{Run: r, kv: state.NewMemory()}, statetest.NewModel(), statetest.NewGenerator(r.IntN)
	g.Remaps, g.EnableQuotas = true, r.OneIn(2)
	r.Add("command", 1, func() {
		cmd := g.Next()
		predicted := m.predict(cmd)
		reply := m.apply(cmd)
		g.Observe(cmd, reply)
		r.Must("reply", statetest.CompareAnswers(reply, model.Apply(m.index, asLogged(cmd))))
		r.Must("state", statetest.Compare(m.kv, model))
		if got := statetest.WithoutVersions(reply.Tx); predicted != nil && got != nil && got.Err == fs.CodeOK &&
			got.Index == m.index && !reflect.DeepEqual(predicted, got.Results) {
			r.Failf("prediction: a mount gets %+v, and the cluster %+v", predicted, got.Results)
		}
	})
	r.Repeat()
}

// predict returns the results that a mount computes for a transaction, or nil.
func (m *machine) predict(cmd command.Command) []fs.Result {
	tx, ok := cmd.(*command.Tx)
	if !ok {
		return nil
	}
	if s, _, _ := m.view().Session(tx.ID.Session); s.Root != fs.RootIno { // a subtree hides its parent
		return nil
	}
	p := state.NewPartial()
	m.learnSome(p, fs.RootIno)
	results, err := p.Apply(tx.Ops)
	if err != nil {
		return nil
	}
	return statetest.WithoutVersions(&fs.TxResult{Results: results}).Results
}

func (m *machine) learnSome(p *state.Partial, ino fs.Ino) {
	v := m.view()
	records := append(must.Get(v.InodeRecords(ino)), must.Get(v.ExtentRecords(ino, m.OneIn(2)))...)
	m.Must("prediction", p.Learn(records, func(fs.Ino, bool) bool { return true }))
	if list, err := v.Readdir(ino, 0, fs.ReaddirMax); err == nil && !m.OneIn(8) {
		p.LearnEntries(ino, list.Entries)
		for _, e := range list.Entries {
			if !m.OneIn(8) {
				m.learnSome(p, e.Attr.Ino)
			}
		}
	}
}
