package catalog

import (
	"errors"
	"testing"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Package replica tests the common rows of the table in its DESIGN.md.
func TestJudge_KeepsCopiesThatTheLogMayStillList(t *testing.T) {
	h, info := newHistory(t)
	h.log = append(h.log, &command.RaiseLevel{Level: state.NewestLevel})
	voided := uint64(len(h.log))
	staged := func(id fs.BlobID, s fs.SessionID, index, term uint64) blob.Entry {
		return blob.Entry{ID: id, Staged: true, Tx: new(Labels).Next(s, Position{Index: index}, term)}
	}
	parity, unseen := fs.BlobID{Session: fs.ParitySession, Counter: 1}, fs.BlobID{Session: 9, Counter: 1}
	for _, c := range h.catalogs() {
		for name, x := range map[string]struct {
			copy      blob.Entry
			committed uint64
			want      Action
		}{
			"listed, repair":                     {staged(info.ID, blob.RepairSession, voided, lastTerm), 1, Commit},
			"listed, repair from a later index":  {staged(info.ID, blob.RepairSession, voided+1, lastTerm), 1, Keep},
			"parity":                             {staged(parity, fs.ParitySession, voided, lastTerm), 1, Keep},
			"parity with a void vote":            {staged(parity, fs.ParitySession, voided-1, lastTerm), 1, Drop},
			"parity of an older term":            {staged(parity, fs.ParitySession, voided, lastTerm-1), 1, Drop},
			"the same, by incomplete metadata":   {staged(parity, fs.ParitySession, voided, lastTerm-1), voided + 1, Keep},
			"live, by incomplete metadata":       {blob.Entry{ID: unseen}, voided + 1, Unknown},
			"live, before the leader was asked":  {blob.Entry{ID: unseen}, 0, Unknown},
			"another label, session not yet met": {staged(unseen, 1, firstEpoch, 0), 1, Keep},
		} {
			j, err := c.Judge(t.Context(), &Copies{Node: "x", List: []blob.Entry{x.copy}, Committed: x.committed})
			if err != nil || j.Verdicts[0].Action != x.want {
				t.Errorf("%T: %s: %+v, %v; want %v", c, name, j, err, x.want)
			}
		}
	}
}

type unreadable struct{ state.Reader }

func (unreadable) Get([]byte) ([]byte, error) { return nil, fs.ErrCorrupt }

func TestJudge_DoesNotTakeAnUnreadableRecordForADeletedBlob(t *testing.T) {
	m := &moment{View: state.NewView(unreadable{}), complete: true}
	if action, err := actionFor("x", m, &blob.Entry{}); action != Keep || !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("got %v, %v", action, err)
	}
}

func TestAction_DependsOnTheLabelAndOnTheReplicasOfTheBlob(t *testing.T) {
	h, full := newHistory(t)
	short := fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 2}, Length: 1, Replicas: []fs.NodeID{"x"}}
	h.commit([]fs.BlobInfo{short}, &fs.Write{Ino: h.file, Extents: []fs.Extent{{Off: 200, Len: 1, Blob: short.ID}}})
	ended := h.open(fs.Owner{})
	h.log = append(h.log, &command.EndSession{Session: ended.ID.Session, Epoch: ended.Epoch},
		&command.RaiseLevel{Level: state.NewestLevel})
	m := h.upTo(len(h.log), 5<<termBits|lastTerm) // after a recovery
	now := m.at.Index
	label := func(s fs.SessionID, index, term uint64) blob.Tx {
		return new(Labels).Next(s, Position{Index: index}, term)
	}
	busy := &Labels{last: lastTerm<<indexBits | now} // its labels are ahead of the log
	unknown := fs.BlobID{Session: 1, Counter: 9}
	for name, x := range map[string]struct {
		node fs.NodeID
		id   fs.BlobID
		tx   blob.Tx // zero: the copy is live
		want Action
	}{
		"too few replicas, live":         {"z", short.ID, blob.Tx{}, Unknown},
		"too few replicas, staged":       {"z", short.ID, label(blob.HealSession, now, 0), Unknown},
		"too few replicas, listed":       {"x", short.ID, label(blob.HealSession, now, 0), Commit},
		"healed":                         {"z", full.ID, label(blob.HealSession, now, 0), Drop},
		"healed at a later index":        {"z", full.ID, label(blob.HealSession, now+1, 0), Keep},
		"unknown, healed":                {"z", unknown, label(blob.HealSession, now, 0), Drop},
		"unknown, healed later":          {"z", unknown, label(blob.HealSession, now+1, 0), Keep},
		"repair of this term":            {"z", full.ID, label(blob.RepairSession, now, lastTerm), Keep},
		"repair of a later term":         {"z", full.ID, label(blob.RepairSession, now, lastTerm+1), Keep},
		"repair of an unknown term":      {"z", full.ID, label(blob.RepairSession, now, 0), Keep},
		"void vote with a raised label":  {"x", unknown, busy.Next(fs.ParitySession, Position{Index: now - 1}, lastTerm), Drop},
		"undecided transaction":          {"z", unknown, blob.Tx{ID: fs.TxID{Session: 1, Seq: 99}, Epoch: firstEpoch}, Keep},
		"label of another, past session": {"z", unknown, ended, Keep},
	} {
		e := &blob.Entry{ID: x.id, Staged: x.tx != blob.Tx{}, Tx: x.tx}
		if got, err := actionFor(x.node, &moment{state.NewView(m.mem), m.at, true}, e); err != nil || got != x.want {
			t.Errorf("%s: %v, %v; want %v", name, got, err, x.want)
		}
	}
	if got, err := actionFor("z", &moment{View: state.NewView(m.mem)}, &blob.Entry{ID: full.ID}); err != nil || got != Unknown {
		t.Errorf("not listed by incomplete metadata: %v, %v", got, err)
	}
}

func TestJudge_TellsWhetherTheBlobOfADroppedCopyIsRegistered(t *testing.T) {
	h, info := newHistory(t)
	label := new(Labels).Next(blob.HealSession, Position{Index: 1}, 0)
	copies := &Copies{Node: "z", Committed: 1,
		List: []blob.Entry{{ID: info.ID, Staged: true, Tx: label}, {ID: fs.BlobID{Session: 1, Counter: 9}}}}
	for _, c := range h.catalogs() {
		j, err := c.Judge(t.Context(), copies)
		if err != nil || j.Verdicts[0].Action != Drop || !j.Verdicts[0].Registered || j.Verdicts[1].Registered {
			t.Errorf("%T: %+v, %v", c, j, err)
		}
	}
}
