package replica

import (
	"context"
	"testing"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// wholeLog is a catalog.Source that has applied the whole log, and says that this is at a position.
type wholeLog struct {
	*node
	at catalog.Position
}

func (s wholeLog) View(fn func(state.View, catalog.Position) error) error {
	return fn(state.NewView(s.w.truth), s.at)
}

// judge returns what node x does with a copy.
func (w *world) judge(at catalog.Position, committed uint64, e blob.Entry) catalog.Action {
	local := catalog.Local{Source: wholeLog{w.nodes["x"], at}, Seen: &catalog.Seen{}}
	j, err := local.Judge(context.Background(), &catalog.Copies{Node: "x", List: []blob.Entry{e}, Committed: committed})
	if err != nil {
		w.t.Fatal(err)
	}
	return j.Verdicts[0].Action
}

// TestJudge_IsTheTableInDESIGN checks each row of the table.
func TestJudge_IsTheTableInDESIGN(t *testing.T) {
	w := newWorld(t, "x", "y", "z", "v")
	defer w.close()
	m, gone := w.newWriter(), w.newWriter()
	here, elsewhere := m.prepare(0, []fs.NodeID{"x", "y"}), m.prepare(1, []fs.NodeID{"y", "z", "v"})
	short := m.prepare(2, []fs.NodeID{"y", "z"})
	for _, p := range []*write{here, elsewhere, short} {
		if a := p.decide(); a.Tx.Err != fs.CodeOK {
			t.Fatalf("%+v", a)
		}
	}
	open, aborted, orphan := m.prepare(2, nil), m.prepare(2, nil), gone.prepare(0, nil)
	aborted.abort()
	w.decide(&command.EndSession{Session: gone.session.ID, Epoch: gone.session.Epoch})
	at := catalog.Position{Index: uint64(w.end()), Term: 7}

	owner := func(p *write) blob.Tx { return blob.Tx{ID: p.tx, Epoch: p.m.session.Epoch} }
	label := func(s fs.SessionID, term, index uint64) blob.Tx {
		var l catalog.Labels
		return l.Next(s, catalog.Position{Index: index}, term)
	}
	foreign := blob.Tx{ID: fs.TxID{Session: m.session.ID + 1000, Seq: 1}, Epoch: 1}
	// unopened is a blob of a session that this node has not seen yet.
	unopened := fs.BlobID{Session: 1 << 40, Counter: 1}

	for _, c := range []struct {
		name string
		id   fs.BlobID
		tx   *blob.Tx // nil: the copy is live
		want catalog.Action
	}{
		{"listed here, owner", here.id, new(owner(here)), catalog.Commit},
		{"listed here, repair", here.id, new(label(blob.RepairSession, 7, 1)), catalog.Commit},
		{"listed here, live", here.id, nil, catalog.Keep},
		{"listed elsewhere, owner", elsewhere.id, new(owner(elsewhere)), catalog.Drop},
		{"listed elsewhere, live", elsewhere.id, nil, catalog.Surplus},
		{"listed elsewhere, heal", elsewhere.id, new(label(blob.HealSession, 0, at.Index)), catalog.Drop},
		{"listed elsewhere, heal from a later index", elsewhere.id, new(label(blob.HealSession, 0, at.Index+1)), catalog.Keep},
		{"listed elsewhere, repair of an older term", elsewhere.id, new(label(blob.RepairSession, 6, at.Index)), catalog.Drop},
		{"listed elsewhere, repair of this term", elsewhere.id, new(label(blob.RepairSession, 7, 1)), catalog.Keep},
		{"listed elsewhere, repair of an unknown term", elsewhere.id, new(label(blob.RepairSession, 0, 1)), catalog.Keep},
		{"too few elsewhere, owner", short.id, new(owner(short)), catalog.Unknown},
		{"too few elsewhere, live", short.id, nil, catalog.Unknown},
		{"unregistered, undecided", open.id, new(owner(open)), catalog.Keep},
		{"unregistered, aborted", aborted.id, new(owner(aborted)), catalog.Drop},
		{"unregistered, session over", orphan.id, new(owner(orphan)), catalog.Drop},
		{"unregistered, session not seen yet", unopened, &blob.Tx{ID: fs.TxID{Session: unopened.Session, Seq: 1},
			Epoch: 1}, catalog.Keep},
		{"unregistered, another session's label", open.id, &foreign, catalog.Keep},
		{"unregistered, another session's label, session over", orphan.id, &foreign, catalog.Drop},
		{"unregistered, heal", open.id, new(label(blob.HealSession, 0, at.Index)), catalog.Drop},
		{"unregistered, repair", open.id, new(label(blob.RepairSession, 7, at.Index)), catalog.Drop},
		{"unregistered, repair from a later index", open.id, new(label(blob.RepairSession, 7, at.Index+1)), catalog.Keep},
		{"unregistered, live", orphan.id, nil, catalog.Drop},
	} {
		e := blob.Entry{ID: c.id, Staged: c.tx != nil}
		if c.tx != nil {
			e.Tx = *c.tx
		}
		if got := w.judge(at, at.Index, e); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
		if c.tx == nil && c.want != catalog.Keep {
			if got := w.judge(at, at.Index+1, e); got != catalog.Unknown {
				t.Errorf("%s, and the metadata may be old: %v, want %v", c.name, got, catalog.Unknown)
			}
		}
	}
}

// A recovery of the cluster raises the term far beyond what a label can hold. If a repair were taken for one
// of an older term, its copy would be dropped, and then be listed in the metadata.
func TestJudge_KnowsTheTermOfRepairsAfterARecovery(t *testing.T) {
	w := newWorld(t, "x", "y", "z", "v")
	defer w.close()
	p := w.newWriter().prepare(0, []fs.NodeID{"y", "z", "v"})
	if a := p.decide(); a.Tx.Err != fs.CodeOK {
		t.Fatalf("%+v", a)
	}
	const term = 12345<<20 + 7
	for _, c := range []struct {
		proposed uint64
		want     catalog.Action
	}{{term, catalog.Keep}, {term - 1, catalog.Drop}} {
		var l catalog.Labels
		e := blob.Entry{ID: p.id, Staged: true, Tx: l.Next(blob.RepairSession, catalog.Position{Index: 1}, c.proposed)}
		if got := w.judge(catalog.Position{Index: uint64(w.end()), Term: term}, 1, e); got != c.want {
			t.Errorf("a repair of term %d in term %d: %v, want %v", c.proposed, uint64(term), got, c.want)
		}
	}
}

func TestJudge_GivesUpTheCopyOfARepairWhenItsVoteIsVoid(t *testing.T) {
	w := newWorld(t, "x", "y", "z", "v")
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.NewestLevel})
	p := written(w, w.newWriter(), 1, "y", "z", "v")[0]
	var l catalog.Labels
	e := blob.Entry{ID: p.id, Staged: true, Tx: l.Next(blob.RepairSession, catalog.Position{Index: uint64(w.end())}, 1)}
	add := &command.SetReplicas{Blob: p.id, Add: []fs.NodeID{"x"}, CheckedAfter: uint64(w.end())}
	for _, want := range []catalog.Action{catalog.Keep, catalog.Drop} {
		if got := w.judge(catalog.Position{Index: uint64(w.end()), Term: 1}, 1, e); got != want {
			t.Errorf("%v, want %v", got, want)
		}
		w.decide(&command.VoidVotes{Node: "x"})
	}
	if got := w.decide(add).Err; got != fs.CodeConflict {
		t.Errorf("the repair's command gives %v, want a conflict", got)
	}
}

func TestJudge_KeepsAnUnlistedCopyWhileItsBlobLacksCopies(t *testing.T) {
	w := newWorld(t, "x", "y", "z", "v")
	defer w.close()
	p := written(w, w.newWriter(), 1, "y", "z")[0]
	if got := w.judge(catalog.Position{Index: uint64(w.end()), Term: 1}, 1, blob.Entry{ID: p.id}); got != catalog.Unknown {
		t.Errorf("%v, want %v", got, catalog.Unknown)
	}
}
