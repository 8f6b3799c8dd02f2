package s3server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

func noUploads(t *testing.T, leader *countingLeader) *uploads {
	tree := manyBuckets(t, leader, 0)
	return &uploads{t: tree, dir: must.Get(tree.Resolve(t.Context(), access.Path{}, true)).Attr, keeper: tree.Tree}
}

func TestSize_PageOfUploads(t *testing.T) {
	tier.Slow.Test(t)
	size.Flat(t, size.N(520, 2000), "uploads", func(n int) size.Costs {
		leader, costs := &countingLeader{}, size.Costs{}
		all := noUploads(t, leader)
		for i := range n {
			must.Succeed(t, all.create(newUploadID(), metadata{Key: fmt.Sprint("d/", i)}))
		}
		must.Succeed(t, all.t.FS.Sync(t.Context()))
		for name, p := range map[string]page{"10 uploads": {marker: "d/3", limit: 10},
			"uploads with one common prefix": {delimiter: "/", limit: 1}} {
			all.t.FS = must.Get(vfs.New(t.Context(), vfs.Config{NoAtime: true}, leader, world.store)) // with an empty cache
			awaitLeases(t, all.t.FS, fs.RootIno)
			leader.read.Store(0)
			if got := must.Get(all.forPage(&p, "")); len(got) < p.limit {
				t.Errorf("%s: got %d", name, len(got))
			}
			costs["entries read for an S3 listing of "+name] = float64(leader.read.Load())
			must.Succeed(t, all.t.FS.Close(t.Context()))
		}
		return costs
	})
}

func TestPagesOfUploads_EqualASortedList(t *testing.T) {
	all, long := noUploads(t, &countingLeader{}), strings.Repeat("l", stemMax-len(stemPrefix)-1)
	var sorted []*upload
	for i, key := range []string{"a", "a", "a", "a\x01", "a b", "a!", "a.b", "a/b", "a/c", "a/d", "a0", "ÿ/ÿ", long,
		long + "z", long + "/z", long + "/c/2", long + "/c/1", long + "/b", long + "/a", long + ".a", "m", "n", long + "ÿ"} {
		id := newUploadID()
		if i%7 == 0 {
			id = uuid.Must(uuid.NewV7()).String()
		}
		must.Succeed(t, all.create(id, metadata{Key: key}))
		sorted = append(sorted, must.Get(all.open(id)))
		if i%7 == 0 { // as an earlier version begins it
			all.removeIndexEntry(indexName(key, id))
		}
	}
	must.Succeed(t, all.addIndexEntry(indexName("a/a", newUploadID()))) // an earlier version has ended it
	slices.SortFunc(sorted, func(a, b *upload) int {
		return cmp.Or(cmp.Compare(a.object.Key, b.object.Key), cmp.Compare(a.id, b.id))
	})
	for _, p := range []page{{}, {delimiter: "/"}, {prefix: "a", delimiter: "."}, {prefix: long + "/", delimiter: "/"}} {
		for _, after := range append(sorted, &upload{}, &upload{object: metadata{Key: "a"}}) {
			p.marker, p.limit = after.object.Key, 1
			show := func(list []*upload) (lines []string) {
				for _, u := range list {
					if u.mayBeIn(&p, after.id) {
						lines = append(lines, cmp.Or(p.commonPrefix(u.object.Key), u.object.Key+" "+u.id))
					}
				}
				return lines
			}
			got, want := show(must.Get(all.forPage(&p, after.id))), slices.Compact(show(sorted))
			if !slices.Equal(got, want[:min(2, len(want))]) {
				t.Errorf("%+v: %q, want 2 of %q", p, got, want)
			}
		}
	}
}

func TestIndexEntry_LastsAsLongAsItsUpload(t *testing.T) {
	all, id := noUploads(t, &countingLeader{}), newUploadID()
	list := func() []fs.Dirent { return must.Get(all.keeper.List(t.Context(), &all.dir)) }
	must.Succeed(t, all.addIndexEntry(indexName("ended", newUploadID())))
	must.Succeed(t, all.create(id, metadata{Key: "f\xff"}))
	must.Succeed(t, all.removeOld("b"))
	for _, e := range list()[:2] {
		_, id, _ := parseIndexName(e.Name)
		e.Attr.Btime = 0
		must.Succeed(t, all.expireIndexEntry(&e, id))
	}
	if left := list(); len(left) != 2 || time.Until(left[0].Attr.Mtime.Std()) < uploadLife {
		t.Errorf("want an upload, and an entry that earlier versions keep: %+v", left)
	}
	must.Succeed(t, must.Get(all.open(id)).end())
	if left := list(); len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
}

func TestUploadOfAnEarlierVersion_IsListedAndCompleted(t *testing.T) {
	b := newBucket(t)
	u, id := b.start("f"), uuid.Must(uuid.NewV7()).String()
	dir := b.attr(uploadsDir).Ino
	must.Succeed(t, world.mount.Rmdir(t.Context(), dir, indexName("f", *u.UploadId)))
	must.Succeed(t, world.mount.Rename(t.Context(), dir, *u.UploadId, dir, id, 0))
	u.UploadId = &id
	if got := b.expect(200, b.signed("GET", "?uploads", "")); !strings.Contains(got, id) {
		t.Error(got)
	}
	u.add(b, "x")
	u.complete(b)
	b.holds("f", "x")
}
