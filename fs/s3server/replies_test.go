package s3server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3response"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
)

// at returns a request for a path on a host. It goes to the test's server, whatever the host is.
func (b *bucket) at(host, method, path, body string, headers ...string) *http.Request {
	b.t.Helper()
	return b.signedURL(method, "http://"+world.addr+path, body, append(headers, "Host: "+host)...)
}

func TestVirtualHost_NamesTheBucket(t *testing.T) {
	b := newBucket(t)
	host := *b.name + ".localhost:7471"
	b.expect(200, b.at(host, "PUT", "/key", "", "If-None-Match: *"))
	b.expect(412, b.at(host, "PUT", "/key", "", "If-None-Match: *"))
	b.expect(200, b.at(host, "PUT", "/dir/f", "x"))
	b.has("key", "")
	b.has("dir/f", "x")
	b.expect(200, b.at(host, "POST", "/key?uploads", ""))
	b.expect(501, b.at(host, "DELETE", "/?notification", ""))
	if text := b.expect(200, b.at(host, "GET", "/", "")); !strings.Contains(text, "<Key>dir/f</Key>") {
		t.Error(text)
	}
	b.expect(200, b.at(*b.name+".new.localhost", "PUT", "/", ""))
	b.expect(200, b.signed("HEAD", ".new", ""))

	b.expect(200, b.at("localhost:7471", "GET", "/"+*b.name+"/key", ""))
	b.expect(200, b.at("s3.example.com", "PUT", "/"+*b.name+"-path", ""))
	b.expect(200, b.at(*b.name+".example.com", "PUT", "/"+*b.name, "")) // rclone does that before it uploads
	for _, other := range []string{".example.com", ".localhost.example.com"} {
		b.expect(400, b.at(*b.name+other, "PUT", "/"+*b.name+"-key", ""))
		b.expect(404, b.signed("HEAD", "-key", ""))
	}
}

func TestBucketNamedLikeTheServer_BlocksNoOtherAndIsNotListedAsEmpty(t *testing.T) {
	b, other := newBucket(t), newBucket(t)
	other.put("f", "x")
	host := *b.name + ".example.com"
	b.expect(200, b.at(host, "GET", "/"+*other.name+"/f", ""))
	b.expect(400, b.at(host, "GET", "/?list-type=2", ""))
	other.has("f", "x")
}

func TestVirtualHost_CarriesAnyKey(t *testing.T) {
	b := newBucket(t)
	var dialer net.Dialer
	c := s3.New(b.Options(), func(o *s3.Options) {
		o.BaseEndpoint, o.UsePathStyle = aws.String("http://localhost"), false
		o.HTTPClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return dialer.DialContext(ctx, "tcp", world.addr)
			}}}
	})
	name := *b.name + "-long" // the SDK uses path style for a short name
	b.expect(200, b.signed("PUT", "-long", ""))
	const key = "a b/é+%41?"
	if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &name, Key: aws.String(key), Body: strings.NewReader("x")}); err != nil {
		t.Fatal(err)
	}
	b.name = &name
	b.has(key, "x")
}

func TestFolderMarker_KeepsASmallContent(t *testing.T) {
	b := newBucket(t)
	tag := b.put("d/", "marker").ETag
	b.expect(200, b.signed("PUT", "/copy/", "", "X-Amz-Copy-Source: "+*b.name+"/d/"))
	b.expect(200, b.signed("PUT", "/file", "", "X-Amz-Copy-Source: "+*b.name+"/d/"))
	b.put("copy/f", "x")
	for _, key := range []string{"d/", "copy/", "file"} {
		if out, got := b.get(key); got != "marker" || *out.ETag != *tag {
			t.Errorf("%s: %q, %s", key, got, *out.ETag)
		}
	}
	if got := b.expect(206, b.signed("GET", "/d/", "", "Range: bytes=1-3")); got != "ark" {
		t.Errorf("a range: %q", got)
	}
	b.expect(400, b.signed("PUT", "/d/", strings.Repeat("x", markerMax+1)))
	b.expect(400, b.signed("PUT", "/d/", "", "X-Amz-Checksum-Crc32: "+*sumOf("CRC32", "other")))
	b.put("d/", "")
	b.has("d/", "")
}

func TestReplies_HaveTheCodesAndHeadersOfS3(t *testing.T) {
	b := newBucket(t)
	tag, source := *b.put("f", "old").ETag, "X-Amz-Copy-Source: "+*b.name+"/f"
	b.expect(200, b.signed("PUT", "", "")) // the bucket exists
	b.expect(400, b.signed("PUT", "/f", "", source))
	b.expect(412, b.signed("PUT", "/g", "", source, "X-Amz-Copy-Source-If-None-Match: "+tag))
	b.expect(416, b.signed("PUT", "/g?partNumber=1&uploadId="+*b.begin("g").UploadId, "", source, "X-Amz-Copy-Source-Range: bytes=0-9"))
	b.expect(412, b.signed("PUT", "/f", "new", "If-None-Match: "+tag))
	b.expect(403, b.signed("GET", "/f?X-Amz-Expires=-1", ""))
	b.expect(501, b.signed("GET", "/f?torrent", ""))
	b.expect(200, b.signed("PUT", "/h", "new", "X-Amz-Storage-Class: STANDARD_IA")) // backup programs send it
	b.expect(200, b.signed("PUT", "-acl", "", "X-Amz-Object-Ownership: ObjectWriter"))
	for path, header := range map[string][2]string{"/f": {"ETag", tag}, "/missing": {"X-Amz-Delete-Marker", "false"}} {
		resp, err := web.Transport.RoundTrip(b.signed("HEAD", path, "", "If-None-Match: "+tag))
		if err != nil || resp.Body.Close() != nil {
			t.Fatal(err)
		}
		if resp.StatusCode == 200 || resp.Header.Get(header[0]) != header[1] {
			t.Errorf("%s: %d, %v", path, resp.StatusCode, resp.Header)
		}
	}
	b.expect(200, b.signed("PUT", "/f", "new", `If-None-Match: "other"`))
}

// The leader has replaced an object for this server, and its reply is late. Until it arrives, the
// server knows the old Version and gets the new extents. A GET without pauses would use up all its
// attempts in that time.
func TestGet_OutlastsTheLateReplyToAPut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meta, err := memleader.New(memleader.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer meta.Close()
		store := memstore.New(memstore.Config{Node: "n1"})
		var late atomic.Bool
		server := func(faults fs.Faults) *files {
			engine, err := vfs.New(t.Context(), vfs.Config{OpTimeout: 10 * time.Second, WriteThrough: true}, meta.Mount(faults), store)
			if err != nil {
				t.Fatal(err)
			}
			known := access.NewAccounts(func(context.Context) ([]fs.Account, error) {
				return []fs.Account{{Name: "root", User: "root", Root: true, Secret: "s"}}, nil
			})
			return &files{life: t.Context(), fs: engine, accounts: known, log: slog.New(slog.DiscardHandler)}
		}
		other, f := server(nil), server(func(step string) error {
			if step == "commit.answer" && late.Load() {
				time.Sleep(200 * time.Millisecond)
			}
			return nil
		})
		defer func() {
			if err := errors.Join(f.fs.Close(t.Context()), other.fs.Close(t.Context())); err != nil {
				t.Error(err)
			}
		}()
		ctx, name, key := signedBy{t.Context(), auth.Account{Access: "root", Secret: "s"}}, new("b"), new("f")
		put := func(f *files, content string) {
			if _, err := f.PutObject(ctx, s3response.PutObjectInput{Bucket: name, Key: key, Body: strings.NewReader(content)}); err != nil {
				t.Error(err)
			}
		}
		if err := other.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: name}, nil); err != nil {
			t.Fatal(err)
		}
		put(other, fullPart[:100_000])
		bucket, err := f.fs.Lookup(t.Context(), fs.RootIno, *name)
		if err != nil {
			t.Fatal(err)
		}
		replaced := func() (is bool) {
			meta.View(func(v state.View) {
				a, err := v.Lookup(bucket.Ino, *key)
				is = err != nil || a.Size == 200_000
			})
			return is
		}
		late.Store(true)
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() { put(f, fullPart[:200_000]) })
		for !replaced() { // an earlier GET would show the old extents to the server
			time.Sleep(10 * time.Millisecond)
		}
		out, err := f.GetObject(ctx, &s3.GetObjectInput{Bucket: name, Key: key})
		if err != nil {
			t.Fatal(err)
		}
		if err := out.Body.Close(); err != nil || *out.ContentLength != 200_000 {
			t.Errorf("%d bytes, %v", *out.ContentLength, err)
		}
	})
}
