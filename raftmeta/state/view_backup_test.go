package state_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// checkBackups compares the records for a backup of the present, and of each snapshot, with the state.
func checkBackups(t *testing.T, v state.View) {
	t.Helper()
	checkBackup(t, v, v, "")
	for _, s := range must.Get(v.Snapshots(false)) {
		checkBackup(t, v, must.Get(v.InSnapshot(s.Name)), s.Name)
	}
}

func checkBackup(t *testing.T, v, tree state.View, snapshot string) {
	t.Helper()
	stored, last := state.NewMemory(), ""
	must.Succeed(t, v.EachBackupRecordInWindows(2, snapshot, func(key, value []byte) error {
		if string(key) <= last {
			return fmt.Errorf("the key %x follows %x", key, last)
		}
		last = string(key)
		return stored.Set(slices.Clone(key), slices.Clone(value))
	}))
	backup := state.NewView(stored)
	got, mapped := filesOf(backup)
	if want, _ := filesOf(tree); !maps.Equal(got, want) {
		t.Fatalf("the backup of %q has %v, want %v", snapshot, got, want)
	}
	for id, bytes := range mapped {
		first, end := state.BlobKeys()
		live := uint64(0)
		must.Succeed(t, stored.Scan(first, end, func(_, value []byte) bool {
			if b := must.Get(state.DecodeBlob(value)); b.ID == id {
				live = b.LiveBytes
			}
			return true
		}))
		if live < bytes {
			t.Fatalf("in the backup of %q, files map %d bytes of blob %s, which has %d live ones", snapshot, bytes, id, live)
		}
	}
	if snapshot == "" {
		compareWithNamedFiles(t, v, stored)
	}
}

// filesOf describes the files that have a path, and sums up what they map of each blob.
func filesOf(v state.View) (files map[fs.Ino]string, mapped map[fs.BlobID]uint64) {
	files, mapped = map[fs.Ino]string{}, map[fs.BlobID]uint64{}
	var visit func(dir fs.Ino)
	visit = func(dir fs.Ino) {
		for _, e := range must.Get(v.Readdir(dir, 0, fs.ReaddirMax)).Entries {
			_, ino := e.Attr.Ino.Snapshot()
			isNew := files[ino] == ""
			files[ino] += fmt.Sprint(dir, e.Name, e.Attr.Size, e.Attr.Mtime, must.Get(v.Listxattr(ino)))
			if e.Attr.IsDir() {
				visit(ino)
			}
			if e.Attr.Type != fs.TypeRegular || !isNew {
				continue
			}
			for _, x := range must.Get(v.Layout(ino, 0, fs.SizeMax)).Extents {
				if files[ino] += fmt.Sprint(x); !x.Inline() {
					mapped[x.Blob] += x.Len
				}
			}
		}
	}
	visit(fs.RootIno)
	return files, mapped
}

// compareWithNamedFiles checks the blob table against the filter that keeps all in memory.
func compareWithNamedFiles(t *testing.T, v state.View, stored state.Reader) {
	t.Helper()
	named := state.NewNamedFiles()
	must.Succeed(t, v.Records().Scan([]byte("!"), []byte("{"), func(key, value []byte) bool {
		must.Succeed(t, named.Count(key, value))
		return true
	}))
	first, end := state.BlobKeys()
	must.Succeed(t, v.Records().Scan(first, end, func(key, value []byte) bool {
		if got, want := must.Get(stored.Get(key)), must.Get(named.Filter(key, value)); !slices.Equal(got, want) {
			t.Fatalf("the blob %x is %x, want %x", key, got, want)
		}
		return true
	}))
}
