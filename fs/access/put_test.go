package access

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// oneNode is needed because mounts learn of quotas together with the list of nodes.
var oneNode = memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}}

// uploadOverForeignFile begins an upload by user 1000 that replaces "d/f". That file belongs to
// user 4000, who has a quota of 1 MiB.
func uploadOverForeignFile(w *cloneWorld) (tree *Tree, h *vfs.Handle, put Put) {
	dir := w.dir("d", 0o777, 0, 0)
	w.file("d/f", 0o666, 4000, 4000, "old")
	w.ok(w.meta.SetQuota(fs.QuotaOf{User: true, UID: 4000}, &fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 20}}))
	tree = &Tree{FS: w.mount(""), User: User{UID: 1000, GID: 1000, Groups: []uint32{1000}}}
	synctest.Wait() // the leader's first event says that there are quotas
	h = must.Get(tree.NewUpload(w.Context(), dir, FileMode, pathOf("d/f"), &put))
	w.Cleanup(h.Release)
	return tree, h, put
}

func TestUpload_CountsForTheOwnerOfTheFileThatItReplaces(t *testing.T) {
	withWorldOf(t, oneNode, func(w *cloneWorld) {
		_, h, _ := uploadOverForeignFile(w)
		if err := h.CheckRoom(w.Context(), 2<<20); !errors.Is(err, fs.ErrQuota) {
			w.Errorf("an announced length: %v", err)
		}
		size, err := Receive(w.Context(), h, bytes.NewReader(make([]byte, 2<<20)))
		if size > 1<<20 || !errors.Is(err, fs.ErrQuota) {
			w.Errorf("%d bytes were received: %v", size, err)
		}
	})
}

func TestUpload_BelongsToItsUserIfTheReplacedFileIsGone(t *testing.T) {
	withWorldOf(t, oneNode, func(w *cloneWorld) {
		tree, h, put := uploadOverForeignFile(w)
		must.Get(Receive(w.Context(), h, strings.NewReader("new")))
		w.ok(w.writer.Unlink(w.Context(), w.at("d").Attr.Ino, "f"))
		done := must.Get(tree.PublishWith(w.Context(), h, pathOf("d/f"), put))
		if a := done.Attr; !done.Made || a.UID != 1000 || a.GID != 1000 {
			w.Errorf("made: %v, with the owner %d:%d", done.Made, a.UID, a.GID)
		}
	})
}
