package access

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/memleader"
)

func TestRmdirUnlessQuota_SeesAQuotaThatIsSetAfterItsCondition(t *testing.T) {
	withCloneWorld(t, func(w *cloneWorld) {
		w.dir("d", 0o755, 0, 0)
		tree := &Tree{FS: w.writer, User: User{Root: true}}
		err := tree.RmdirUnlessQuota(w.Context(), pathOf("d"), func(*fs.Attr) error {
			return w.meta.SetQuota(fs.QuotaOf{Path: "/d"}, &fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 9}})
		})
		if x := w.at("d"); !errors.Is(err, fs.ErrBusy) || !x.Exists() {
			w.Errorf("%v; the directory exists: %v", err, x.Exists())
		}
	})
}

func TestRmdirUnlessQuota_RemovesADirectoryAtAnOlderLevel(t *testing.T) {
	withWorldOf(t, memleader.Config{Level: 14}, func(w *cloneWorld) {
		w.dir("d", 0o755, 0, 0)
		w.ok((&Tree{FS: w.writer, User: User{Root: true}}).RmdirUnlessQuota(w.Context(), pathOf("d"), nil))
		if x := w.at("d"); x.Exists() {
			w.Error("the directory exists")
		}
	})
}
