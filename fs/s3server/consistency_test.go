package s3server

import (
	"context"
	"crypto/md5"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3response"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
)

// secondServer returns the backend of another server, and the context of a request of root.
func secondServer(t *testing.T, faults fs.Faults) (*files, context.Context) {
	t.Helper()
	return serverOf(t, world.meta, world.store, faults)
}

func serverOf(t *testing.T, meta *memleader.Cluster, store *memstore.Store, faults fs.Faults) (*files, context.Context) {
	t.Helper()
	engine, err := vfs.New(t.Context(), vfs.Config{OpTimeout: 10 * time.Second, WriteThrough: true},
		meta.Mount(faults), store)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := engine.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	f := &files{life: t.Context(), fs: engine, accounts: world.known, log: slog.New(slog.DiscardHandler)}
	return f, signedBy{t.Context(), auth.Account{Access: "root", Secret: secretOf("root")}}
}

// The library's strings point into a buffer that the next request overwrites.
func TestReusedBuffer_DoesNotHideAnObject(t *testing.T) {
	b := newBucket(t)
	const objects = 300
	for i := range objects {
		b.put(fmt.Sprintf("k%04d", 2*i), "")
	}
	f, ctx := secondServer(t, nil)
	buffer := make([]byte, 5)
	key := unsafe.String(&buffer[0], len(buffer))
	for i := 2*objects - 1; i >= 0; i-- {
		copy(buffer, fmt.Sprintf("k%04d", i))
		if _, err := f.HeadObject(ctx, &s3.HeadObjectInput{Bucket: b.name, Key: &key}); (err == nil) != (i%2 == 0) {
			t.Fatalf("%s: %v", key, err)
		}
	}
}

// The cluster refuses one transaction of a PUT: the first, the second, and so on.
func TestFailedPut_ChangesNothing(t *testing.T) {
	var left atomic.Int32
	f, ctx := secondServer(t, func(step string) error {
		if step == "commit" && left.Add(-1) == 0 {
			return fs.ErrInvalid
		}
		return nil
	})
	for _, key := range []string{"old", "new/directories/f", "new/directories/"} {
		for step, reached := int32(1), true; reached; step++ {
			b := newBucket(t)
			b.put("old", "old")
			before := []fs.Attr{b.attr(""), b.attr("old")}
			left.Store(step)
			_, err := f.PutObject(ctx, s3response.PutObjectInput{
				Bucket: b.name, Key: &key, Body: strings.NewReader(""), Metadata: map[string]string{"colour": "red",
					mtimeKey: "1234567890"},
			})
			reached = left.Swap(0) <= 0
			if err == nil {
				if out, _ := b.get(key); out.Metadata["colour"] != "red" {
					t.Errorf("%s, step %d: the metadata is %v", key, step, out.Metadata)
				}
			} else if !reached || b.attr("").Version != before[0].Version || b.attr("old").Version != before[1].Version {
				t.Errorf("%s, step %d: something has changed, although: %v", key, step, err)
			}
		}
	}
}

func TestTwoServers_NeverShowTheETagOfAnotherContent(t *testing.T) {
	b := newBucket(t)
	b.put("f", "first")
	f, ctx := secondServer(t, nil)
	var writers sync.WaitGroup
	defer writers.Wait()
	servers := []func(string) error{
		func(s string) error {
			_, err := f.PutObject(ctx, s3response.PutObjectInput{Bucket: b.name, Key: aws.String("f"),
				Body: strings.NewReader(s)})
			return err
		},
		func(s string) error {
			_, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: aws.String("f"),
				Body: strings.NewReader(s)})
			return err
		},
	}
	for round := range 50 {
		for writer, put := range servers {
			writers.Go(func() {
				for n := range 4 { // so a reader cannot lose so often that it gives up; see tries
					if err := put(fmt.Sprintf("%d %04d %d", writer, round, n)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		for _, key := range []string{"f", "copy", "f"} {
			if key == "copy" {
				b.expect(200, b.signed("PUT", "/copy", "", "X-Amz-Copy-Source: "+*b.name+"/f"))
			}
			if out, got := b.get(key); *out.ETag != fmt.Sprintf(`"%x"`, md5.Sum([]byte(got))) {
				t.Fatalf("%s has %q and the ETag %s", key, got, *out.ETag)
			}
		}
		writers.Wait()
	}
}

func TestChangeThatKeepsSizeAndTime_ChangesTheETag(t *testing.T) {
	b := newBucket(t)
	old := *b.put("f", "old").ETag
	mtime := b.attr("f").Mtime
	b.write("f", "new")
	b.setattr("f", fs.Setattr{Set: fs.SetMtime, Mtime: mtime})
	if out, got := b.get("f"); got != "new" || *out.ETag == old {
		t.Errorf("%q has the ETag %s", got, *out.ETag)
	}
}

func TestMetadata_OfEarlierVersionsAndAfterChmodStays(t *testing.T) {
	b := newBucket(t)
	b.put("f", "x")
	a := b.attr("f")
	text := fmt.Sprintf(`{"Size":1,"Mtime":%d,"ETag":"stored","ContentType":"text/x-test"}`, a.Mtime)
	if err := world.mount.Setxattr(t.Context(), a.Ino, metadataXattr, []byte(text), 0); err != nil {
		t.Fatal(err)
	}
	if out, _ := b.get("f"); *out.ETag != `"stored"` || *out.ContentType != "text/x-test" {
		t.Errorf("%s, %s", *out.ETag, *out.ContentType)
	}
	b.expect(200, b.signed("PUT", "/f", "y", "Content-Type: text/x-other"))
	b.chmod("f", 0o600)
	if out, _ := b.get("f"); *out.ContentType != "text/x-other" {
		t.Errorf("after chmod: %s", *out.ContentType)
	}
}
