package replica

import (
	"testing"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

func TestHeal_ReplacesOtherBytesUnderTheSameID(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"]
	w.settle()
	must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{id}))
	must.Get(n.disk.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: id.Session, Seq: 1}}, blob.New(id, []byte("other"))))
	must.Succeed(t, n.keeper.inspectOnce(t.Context()))
	if !n.intact(id) || !n.isLive(id) {
		t.Error("the node still has the other bytes")
	}
}

// The metadata of a node that replays the log does not have the blob yet.
func TestDamagedCopy_StaysListedWhileTheMetadataIsOld(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	m, n := w.newWriter(), w.nodes["b"]
	before := w.end()
	id := written(w, m, 1, w.ids...)[0].id
	w.settle()
	n.restart()
	n.apply(before)
	n.keeper.env.Damage.Add(id)
	must.Succeed(t, n.keeper.inspectOnce(t.Context()))
	if !n.keeper.env.Damage.Has(id) {
		t.Error("the node has forgotten that its copy is damaged")
	}
}

func TestUnreadableBlob_ConfirmsNoReplica(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	id, env := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["a"].keeper.env
	w.settle()
	env.Unreadable.Add(id, env.Unreadable.Refresh())
	if env.IsConfirmed(t.Context(), &w.table()[0].BlobInfo, nil, 1) {
		t.Error("a replica counts as sound although nobody has read it")
	}
}
