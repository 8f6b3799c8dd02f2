package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/storage"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/tier"
)

// evening is a Source with the state of a world at the end of one day. A world that lived through a year
// of fake time would send millions of keepalives.
type evening struct {
	dump  []byte
	files map[string]string
	blobs map[fs.BlobID]*blob.Range // of all days
}

func (e *evening) DumpMetadata(_ context.Context, to io.Writer) error {
	_, err := to.Write(e.dump)
	return err
}

func (e *evening) Get(_ context.Context, info *fs.BlobInfo, _, _ uint32) (*blob.Range, error) {
	return e.blobs[info.ID], nil
}

// liveThrough replaces a few files each day, among many that stay.
func liveThrough(t *testing.T, days int) (evenings []*evening) {
	w, blobs := newWorld(t), map[fs.BlobID]*blob.Range{}
	dirs := w.makeDirs(6)
	for day := range days {
		for range 2 {
			dir, name := dirs[dice.N(len(dirs))], fmt.Sprint("file-", dice.N(3))
			if _, err := w.fs.Lookup(t.Context(), dir, name); err == nil {
				w.remove(dir, name)
			}
			w.write(dir, name, 0o644, 0, bytes.Repeat(fmt.Append(nil, day, " "), 1+dice.N(20_000)))
		}
		var dump bytes.Buffer
		must.Succeed(t, w.DumpMetadata(t.Context(), &dump))
		for b, err := range storage.DumpedBlobs(bytes.NewReader(dump.Bytes())) {
			must.Succeed(t, err)
			blobs[b.ID] = must.Get(w.Get(t.Context(), &b.BlobInfo, 0, b.Length))
		}
		evenings = append(evenings, &evening{dump.Bytes(), w.list(), blobs})
	}
	return evenings
}

func TestYearOfNightlyBackups_LeavesOnlyOnesThatRestore(t *testing.T) {
	tier.Slow.Test(t)
	var year []*evening
	synctest.Test(t, func(t *testing.T) { year = liveThrough(t, 366) })
	d, byName := openDir(t), map[string]*evening{}
	synctest.Test(t, func(t *testing.T) {
		for _, e := range year {
			time.Sleep(oneDay)
			r := must.Get(d.Create(t.Context(), CreateConfig{Cluster: "c1", From: e, Progress: func(_, _ uint64) {},
				Retention: Retention{Daily: 7, Weekly: 5, Monthly: 12}}))
			if byName[r.Name] = e; r.Postponed != nil || r.MendedPieces > 0 {
				t.Fatalf("%+v", r)
			}
		}
	})
	left, needed := backups(t, d), 0
	if len(left) < 7+3+10 || len(left) > 7+5+12 {
		t.Errorf("these are left: %v", left)
	}
	for _, name := range left {
		synctest.Test(t, func(t *testing.T) {
			fresh := newWorld(t)
			fresh.restore(d.Repository, name)
			requireEqual(t, fresh.list(), byName[name].files)
		})
	}
	requireNoUnneededPiece(t, d)
	for _, err := range d.neededBy(t.Context(), d.newCache(t.Context()), left, "") {
		must.Succeed(t, err)
		needed++
	}
	if stored := len(blobFiles(t, d)); stored != needed {
		t.Errorf("%d blobs are stored, and %d are needed", stored, needed)
	}
}
