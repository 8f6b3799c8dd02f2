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
