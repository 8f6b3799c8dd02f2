package s3server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

// countingLeader counts the entries and attributes that a server reads.
type countingLeader struct {
	fs.Meta
	isOld bool // it cannot sort
	read  atomic.Int64
}

func (c *countingLeader) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	if c.isOld {
		fs.LeasesOf(ctx).Sorted = false
	}
	l, err := c.Meta.Readdir(ctx, dir, after, limit)
	c.read.Add(int64(len(l.Entries)))
	return l, err
}

func (c *countingLeader) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	c.read.Add(1)
	return c.Meta.Getattr(ctx, ino)
}

// largeBucket makes a cluster with a bucket that has some keys, and n more that begin with "n-". It
// returns a function that fills a page.
func largeBucket(t *testing.T, leader *countingLeader, n int, keys ...string) func(page) *listing {
	ctx, cluster := t.Context(), must.Get(memleader.New(memleader.Config{}))
	t.Cleanup(cluster.Close)
	writer := must.Get(vfs.New(ctx, vfs.Config{}, cluster.Mount(nil), world.store))
	dirs := map[string]fs.Ino{"": must.Get(writer.Mkdir(ctx, vfs.Caller{}, fs.RootIno, "b", 0o755)).Ino}
	for i := range n {
		keys = append(slices.Grow(keys, n-i), fmt.Sprint("n-", i))
	}
	for _, key := range keys {
		dir, name, nested := strings.Cut(key, "/")
		if !nested {
			dir, name = "", key
		} else if dirs[dir] == 0 {
			dirs[dir] = must.Get(writer.Mkdir(ctx, vfs.Caller{}, dirs[""], dir, 0o755)).Ino
		}
		must.Get(writer.Mknod(ctx, vfs.Caller{}, dirs[dir], name, fs.TypeRegular, 0o644, 0))
	}
	if err := writer.Close(ctx); err != nil {
		t.Fatal(err)
	}
	leader.Meta = cluster.Mount(nil)
	server := must.Get(vfs.New(ctx, vfs.Config{NoAtime: true}, leader, world.store))
	t.Cleanup(func() { _ = server.Close(context.Background()) })
	awaitLeases(t, server, dirs[""])
	return func(p page) *listing {
		l := &listing{page: p, t: &tree{Tree: &access.Tree{FS: server, User: access.User{Root: true}}, life: ctx}}
		if err := l.visit(pathTo("b"), "", new(must.Get(server.Getattr(ctx, dirs[""])))); err != nil {
			t.Fatal(err)
		}
		return l
	}
}

func awaitLeases(t *testing.T, server *vfs.FS, ino fs.Ino) {
	must.Happen(t, 10*time.Second, "the server can use leases", func() bool {
		_, valid, _ := server.GetattrFor(t.Context(), ino)
		return valid > 0
	})
}

func TestSize_PageOfAListing(t *testing.T) {
	size.Flat(t, size.N(1100, 10_000), "names", func(n int) size.Costs {
		leader, costs := &countingLeader{}, size.Costs{}
		list := largeBucket(t, leader, n)
		for name, p := range map[string]page{"100 keys": {marker: "n-5", limit: 100},
			"one common prefix": {delimiter: "-", limit: 100}, "a prefix without keys": {prefix: "m", limit: 100}} {
			leader.read.Store(0)
			list(p)
			costs["entries read for an S3 listing of "+name] = float64(leader.read.Load())
		}
		return costs
	})
}

func TestSize_SearchForOldUploads(t *testing.T) {
	size.Flat(t, size.N(130, 10_000), "uploads", func(n int) size.Costs {
		leader := &countingLeader{}
		tree := largeBucket(t, leader, n)(page{prefix: "m", marker: "z", limit: 1}).t
		dir := must.Get(tree.Resolve(t.Context(), pathTo("b"), false)).Attr
		tree.FS = must.Get(vfs.New(t.Context(), vfs.Config{NoAtime: true}, leader, world.store)) // with an empty cache
		defer func() { must.Succeed(t, tree.FS.Close(t.Context())) }()
		leader.read.Store(0)
		must.Succeed(t, (&uploads{t: tree, dir: dir, keeper: tree.Tree}).removeOld("b"))
		return size.Costs{"entries read to begin a multipart upload": float64(leader.read.Load())}
	})
}

func TestListingOfALargeDirectory_GoesOnAtEveryMarker(t *testing.T) {
	long := strings.Repeat("z", fs.NameMax)
	keys := []string{"a\x01", "a!/x", "a.b.c", "a.b/x", "a.b/y", "a.c", "a/x", "a/y", "a0", "b", "b./x", "c.1", "c.2", "c.3",
		"c.4", "c.5", "c.6", "c.7", "c.8", "c.9", "c/x", long + "/x", "\xff\xff"}
	all := slices.Sorted(slices.Values(append([]string{"n-"}, keys...)))
	for _, isOld := range []bool{false, true} {
		list := largeBucket(t, &countingLeader{isOld: isOld}, 1100, keys...)
		for _, marker := range append([]string{"", "a", "a/", "a.b", "c", "n-5", long + long}, all...) {
			l := list(page{marker: marker, delimiter: "-", limit: 12})
			got := l.prefixes
			for _, o := range l.objects {
				got = append(got, *o.Key)
			}
			want := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return key <= marker })
			if slices.Sort(got); !slices.Equal(got, want[:min(12, len(want))]) || l.truncated != (len(want) > 12) {
				t.Errorf("old leader %v, after %q: %q, want 12 of %q", isOld, marker, got, want)
			}
		}
	}
}

// manyBuckets returns the tree of an account with some buckets, and n files.
func manyBuckets(t *testing.T, leader *countingLeader, n int, buckets ...string) *tree {
	var keys []string
	for _, name := range buckets {
		keys = append(keys, name+"/x")
	}
	tree := largeBucket(t, leader, n, keys...)(page{prefix: "m", marker: "z", limit: 1}).t
	tree.Tree = tree.Below(must.Get(tree.Resolve(t.Context(), pathTo("b"), false)).Attr.Ino)
	return tree
}

func TestSize_PageOfTheBuckets(t *testing.T) {
	tier.Slow.Test(t)
	size.Flat(t, size.N(1100, 5000), "names", func(n int) size.Costs {
		leader := &countingLeader{}
		tree := manyBuckets(t, leader, n, "n-5a", "n-5b", "n-5c", "n-5d")
		leader.read.Store(0)
		must.Get(tree.bucketsAfter("n-5a", "", 2))
		return size.Costs{"entries read for a page of two buckets": float64(leader.read.Load())}
	})
}

func TestPagesOfBuckets_AreInTheOrderOfNames(t *testing.T) {
	all := []string{"a", "a-b", "a-b-c", "a-b-d", "a-b.e", "a-c", "a.b", "a0", "b-a", "b-b", "b-c", "z"}
	tree := manyBuckets(t, &countingLeader{}, 3, append(all, ".hidden")...)
	for _, prefix := range []string{"", "a", "a-", "a-b", "c"} {
		for _, after := range append(all, "") {
			want := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
				return name <= after || !strings.HasPrefix(name, prefix)
			})
			var got []string
			for _, e := range must.Get(tree.bucketsAfter(after, prefix, 2)) {
				got = append(got, e.Name)
			}
			if !slices.Equal(got[:min(3, len(got))], want[:min(3, len(want))]) {
				t.Errorf("with prefix %q after %q: %q, want 3 of %q", prefix, after, got, want)
			}
		}
	}
}

// These uploads are from an earlier version, and have no index entries.
func TestSize_LaterPagesOfUploadsComeFromTheCache(t *testing.T) {
	size.Flat(t, size.N(30, 1500), "uploads", func(n int) size.Costs {
		leader := &countingLeader{}
		tree := manyBuckets(t, leader, 0)
		for i := range n {
			key := []vfs.Xattr{{Name: metadataXattr, Value: metadata{Key: fmt.Sprint(i)}.encode()}}
			m := vfs.Metadata{Xattrs: func(fs.Time) []vfs.Xattr { return key }}
			must.Get(tree.MkdirWith(t.Context(), pathTo(uuid.Must(uuid.NewV7()).String()), nil, 0o700, m))
		}
		must.Succeed(t, tree.FS.Sync(t.Context()))
		tree.FS = must.Get(vfs.New(t.Context(), vfs.Config{NoAtime: true, WriteThrough: true}, leader, world.store))
		defer func() { must.Succeed(t, tree.FS.Close(t.Context())) }()
		awaitLeases(t, tree.FS, fs.RootIno)
		all := &uploads{t: tree, dir: must.Get(tree.Resolve(t.Context(), access.Path{}, true)).Attr, keeper: tree.Tree}
		first := must.Get(all.forPage(&page{limit: 10}, ""))
		must.Succeed(t, first[0].end())
		leader.read.Store(0)
		if next := must.Get(all.forPage(&page{limit: 10, marker: first[9].object.Key}, "")); next[0].id != first[10].id {
			t.Errorf("the second page begins with %q, want %q", next[0].object.Key, first[10].object.Key)
		}
		return size.Costs{"entries read from the leader for a later page of uploads": float64(leader.read.Load())}
	})
}
