package s3server

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3response"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
)

// fullPart has the smallest size of a part that is not the last.
var fullPart = string(noise(5 << 20))

// start is begin for the account of b.
func (b *bucket) start(key string) multi {
	b.t.Helper()
	out, err := b.CreateMultipartUpload(b.t.Context(), &s3.CreateMultipartUploadInput{Bucket: b.name, Key: &key})
	if err != nil {
		b.t.Fatal(err)
	}
	return multi{&s3.CompleteMultipartUploadInput{Bucket: b.name, Key: &key, UploadId: out.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{}}}
}

func (u multi) complete(b *bucket) *s3.CompleteMultipartUploadOutput {
	b.t.Helper()
	out, err := b.CompleteMultipartUpload(b.t.Context(), u.CompleteMultipartUploadInput)
	if err != nil {
		b.t.Fatal(err)
	}
	return out
}

func (u multi) abort(b *bucket) error {
	_, err := b.AbortMultipartUpload(b.t.Context(), &s3.AbortMultipartUploadInput{Bucket: u.Bucket, Key: u.Key, UploadId: u.UploadId})
	return err
}

func (u multi) path() string { return uploadsDir + "/" + *u.UploadId }

func (b *bucket) holds(path, content string) {
	b.t.Helper()
	if got := b.content(path); !bytes.Equal(got, []byte(content)) {
		b.t.Errorf("%s has another content: %d bytes, want %d", path, len(got), len(content))
	}
}

func limitBytes(t *testing.T, of fs.QuotaOf, n uint64) {
	t.Helper()
	if err := world.meta.SetQuota(of, &fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: n}}); err != nil {
		t.Fatal(err)
	}
}

func removeQuota(t *testing.T, of fs.QuotaOf) {
	t.Helper()
	if err := world.meta.SetQuota(of, nil); err != nil {
		t.Error(err)
	}
}

func TestMultipartUpload_NeedsItsSizeInQuotaOnce(t *testing.T) {
	last := fullPart[7 : 1<<20]
	for _, kind := range []string{"directory", "user"} {
		b := newBucket(t).as("limited")
		b.chmod("", 0o777)
		b.put("old", "x")
		of := fs.QuotaOf{Path: "/" + *b.name}
		if kind == "user" {
			of = fs.QuotaOf{User: true, UID: limitedUID}
		}
		limitBytes(t, of, 6<<20+64<<10)
		for _, key := range []string{"old", "new/f"} {
			u := b.start(key)
			u.add(b, fullPart)
			u.add(b, last)
			u.complete(b)
			b.holds(key, fullPart+last)
			b.put(key, "")
		}
		removeQuota(t, of)
	}
}

func TestUpload_ReplacesAnObjectThatFillsItsQuota(t *testing.T) {
	b := newBucket(t)
	b.put("small/f", fullPart+"old")
	b.put("source", fullPart+"cpy")
	of := fs.QuotaOf{Path: "/" + *b.name + "/small"}
	limitBytes(t, of, uint64(len(fullPart)+3))
	defer removeQuota(t, of)
	b.put("small/f", fullPart+"put")
	b.expect(200, b.signed("PUT", "/small/f", "", "X-Amz-Copy-Source: "+*b.name+"/source"))
	u := b.start("small/f")
	u.add(b, fullPart)
	u.add(b, "new")
	b.expect(403, b.signed("PUT", "/small/f?partNumber=3&uploadId="+*u.UploadId, "x"))
	u.complete(b)
	b.holds("small/f", fullPart+"new")
}

func TestParts_CountForTheDirectoryOfTheirKey(t *testing.T) {
	b := newBucket(t)
	b.put("small/", "")
	of := fs.QuotaOf{Path: "/" + *b.name + "/small"}
	limitBytes(t, of, 1<<20)
	defer removeQuota(t, of)
	part := fullPart[:700<<10]
	first, second := b.start("small/new/f"), b.start("small/g")
	first.add(b, part)
	_, err := b.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: b.name, Key: second.Key, UploadId: second.UploadId,
		PartNumber: new(int32(1)), Body: strings.NewReader(part)})
	refused(t, "a part of another upload", err, "QuotaExceeded")
	first.complete(b)
	b.holds("small/new/f", part)
}

// The object's directory has got a quota, so the request fails after it has moved all parts.
func TestRefusedCompletion_KeepsTheParts(t *testing.T) {
	b := newBucket(t)
	b.put("small/", "")
	of := fs.QuotaOf{Path: "/" + *b.name + "/small"}
	u := b.start("small/f")
	u.add(b, fullPart)
	u.add(b, "end")
	limitBytes(t, of, 1<<20)
	defer removeQuota(t, of)
	list := func() string { return b.expect(200, b.signed("GET", "/small/f?uploadId="+*u.UploadId, "")) }
	before := list()
	_, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput)
	refused(t, "complete", err, "QuotaExceeded")
	if after := list(); after != before || b.exists("small/f") {
		t.Errorf("the parts were %s, and are %s", before, after)
	}
	u.MultipartUpload.Parts = u.MultipartUpload.Parts[1:]
	u.MultipartUpload.Parts[0].ChecksumSHA256 = sumOf(types.ChecksumAlgorithmSha256, "end") // read in its new place
	u.complete(b)
	b.holds("small/f", "end")
	if b.exists(u.path()) {
		t.Error("the upload is still there")
	}
}

// A server loses the cluster at the first transaction of a completion, at the second, and so on.
func TestInterruptedCompletion_GoesOnWithAnotherServer(t *testing.T) {
	var left atomic.Int32
	left.Store(1 << 30)
	f, ctx := secondServer(t, func(step string) error {
		if step == "commit" && left.Add(-1) <= 0 {
			return fs.ErrInvalid
		}
		return nil
	})
	b := newBucket(t)
	b.put("source", fullPart)
	for _, exists := range []bool{false, true} {
		for step, reached := int32(1), true; reached; step++ {
			key := fmt.Sprint(exists, step)
			if exists {
				b.put(key, "old")
			}
			u := b.start(key)
			u.copy(b, "source")
			u.add(b, "end")
			left.Store(step)
			_, _, err := f.CompleteMultipartUpload(ctx, u.CompleteMultipartUploadInput)
			reached = left.Swap(1<<30) <= 0
			if err != nil && (!reached || b.exists(key) != exists || exists && string(b.content(key)) != "old") {
				t.Fatalf("%s has changed, although: %v", key, err)
			}
			u.complete(b)
			b.holds(key, fullPart+"end")
		}
	}
}

// copy makes an object the next part.
func (u multi) copy(b *bucket, key string) *types.CopyPartResult {
	b.t.Helper()
	n := int32(len(u.MultipartUpload.Parts) + 1)
	out, err := b.UploadPartCopy(b.t.Context(), &s3.UploadPartCopyInput{Bucket: u.Bucket, Key: u.Key, UploadId: u.UploadId,
		PartNumber: &n, CopySource: aws.String(*b.name + "/" + key)})
	if err != nil {
		b.t.Fatal(err)
	}
	u.MultipartUpload.Parts = append(u.MultipartUpload.Parts, types.CompletedPart{PartNumber: &n, ETag: out.CopyPartResult.ETag})
	return out.CopyPartResult
}

// Two requests name the same parts, or different ones. The object is whole in both cases.
func TestConcurrentCompletions_MakeOneWholeObject(t *testing.T) {
	b := newBucket(t)
	b.put("source", fullPart)
	f, ctx := secondServer(t, nil)
	for round := range 12 {
		u := b.start(fmt.Sprint(round))
		u.copy(b, "source")
		u.add(b, "end")
		other, skipped := *u.CompleteMultipartUploadInput, round%2
		other.MultipartUpload = &types.CompletedMultipartUpload{Parts: u.MultipartUpload.Parts[skipped:]}
		var both sync.WaitGroup
		var first, second error
		both.Go(func() { _, first = b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput) })
		both.Go(func() { _, _, second = f.CompleteMultipartUpload(ctx, &other) })
		both.Wait()
		if first != nil && second != nil { // each may give up when it has lost too often; see tries
			u.complete(b)
			first = nil
		}
		got := string(b.content(*u.Key))
		if !(first == nil && got == fullPart+"end" || second == nil && got == []string{fullPart + "end", "end"}[skipped]) {
			t.Errorf("round %d: %d bytes; %v; %v", round, len(got), first, second)
		}
	}
}

func TestMultipartUpload_NeedsOnlyTheRightToWriteItsKey(t *testing.T) {
	b := newBucket(t)
	b.put("open/", "")
	b.put("writable", "old")
	b.chmod("open", 0o777)
	b.chmod("writable", 0o666)
	user := b.as("nobody")
	for _, key := range []string{"open/f", "writable"} {
		u := user.start(key)
		u.add(user, "new")
		u.complete(user)
		b.has(key, "new")
		dropped := user.start(key)
		dropped.add(user, "x")
		refused(t, "a read-only account aborts", dropped.abort(b.as("guest")), "AccessDenied")
		if err := dropped.abort(user); err != nil || b.exists(dropped.path()) || b.exists(u.path()) {
			t.Errorf("an upload is left: %v", err)
		}
	}
	if made, kept := b.attr("open/f"), b.attr("writable"); made.UID != 65534 || kept.UID != 0 || kept.Mode != 0o666 {
		t.Errorf("%+v, %+v", made, kept)
	}
	if a := b.attr(uploadsDir); a.UID != 0 || a.Mode != 0o755 {
		t.Errorf("%s has the owner %d and the mode %o", uploadsDir, a.UID, a.Mode)
	}
}

func (b *bucket) mkdir(parent, name string, mode uint32) {
	b.t.Helper()
	if _, err := world.mount.Mkdir(b.t.Context(), vfs.Caller{}, b.attr(parent).Ino, name, mode); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bucket) rename(from, to, name string) {
	b.t.Helper()
	if err := world.mount.Rename(b.t.Context(), b.dir, from, b.attr(to).Ino, name, 0); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bucket) age(path string) {
	b.t.Helper()
	b.setattr(path, fs.Setattr{Set: fs.SetMtime, Mtime: fs.TimeOf(time.Now().Add(-2 * uploadLife))})
}

func TestUploadsDirOfAnEarlierVersion_IsClosed(t *testing.T) {
	b := newBucket(t)
	b.chmod("", 0o777)
	b.mkdir("", uploadsDir, oldUploadsMode)
	user := b.as("nobody")
	u := user.start("f")
	u.add(user, "x")
	u.complete(user)
	if a := b.attr(uploadsDir); a.Mode != 0o755 {
		t.Errorf("the mode is %o", a.Mode)
	}
}

func TestServer_UsesItsAuthorityOnlyForUploads(t *testing.T) {
	b := newBucket(t)
	b.chmod("", 0o777)
	user := b.as("nobody")
	b.put("roots/f", "x")
	b.rename("roots", "", uploadsDir)
	_, err := user.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b.name, Key: aws.String("f")})
	refused(t, "an upload in somebody's directory", err, "AccessDenied")
	b.rename(uploadsDir, "", "roots")

	u := user.start("f")
	b.rename("roots", u.path(), "roots")
	if err := u.abort(user); err != nil || !b.exists(u.path()+"/roots/f") {
		t.Errorf("a file is gone that the user may not remove: %v", err)
	}
	refused(t, "an upload that has ended", u.abort(user), "NoSuchUpload")

	abandoned := b.start("g")
	abandoned.add(b, "x")
	b.put("other/f", "x")
	b.rename("other", uploadsDir, "other")
	b.age(abandoned.path())
	b.age(uploadsDir + "/other")
	user.start("f")
	if b.exists(abandoned.path()) || !b.exists(uploadsDir+"/other/f") {
		t.Error("the old upload must go, and the other directory must stay")
	}
}

func TestUnfinishedUploads_DoNotKeepABucket(t *testing.T) {
	b := newBucket(t)
	b.chmod("", 0o777)
	b.start("f").add(b, "x")
	b.as("nobody").start("g")
	b.expect(204, b.signed("DELETE", "", ""))
	b.expect(404, b.signed("HEAD", "", ""))
}

func TestListOfUploads_HasEachOnceInAnyPages(t *testing.T) {
	b := newBucket(t)
	var want []string
	uploads := map[string]multi{}
	for _, key := range []string{"a", "a", "a", "b/1", "b/2", "c +", "c +"} {
		u := b.start(key)
		uploads[*u.UploadId] = u
		want = append(want, escape(key)+" "+*u.UploadId)
	}
	want = slices.Replace(want, 3, 5, "b/")
	for _, limit := range []int32{1000, 2, 1} {
		var got []string
		in := &s3.ListMultipartUploadsInput{Bucket: b.name, Delimiter: aws.String("/"), MaxUploads: &limit,
			EncodingType: types.EncodingTypeUrl}
		for more := true; more; {
			page, err := b.ListMultipartUploads(t.Context(), in)
			if err != nil {
				t.Fatal(err)
			}
			for _, u := range page.Uploads {
				got = append(got, *u.Key+" "+*u.UploadId)
				if limit == 1 { // the marker names an upload that is gone
					err = uploads[*u.UploadId].abort(b)
				}
				if err != nil || *u.Owner.ID != "root" || *u.Initiator.ID != "root" {
					t.Errorf("%+v, %v", u, err)
				}
			}
			for _, p := range page.CommonPrefixes {
				got = append(got, *p.Prefix)
			}
			more, in.KeyMarker, in.UploadIdMarker = *page.IsTruncated, new(unescaped(t, page.NextKeyMarker)), page.NextUploadIdMarker
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("pages of %d: %q, want %q", limit, got, want)
		}
	}
}

func TestListOfParts_HasTheNewestOfEachInPages(t *testing.T) {
	b := newBucket(t)
	u := b.start("f")
	for _, content := range []string{"first", "second", "first"} {
		u.MultipartUpload.Parts = nil
		u.add(b, content)
	}
	u.add(b, "2")
	u.add(b, "33")
	var got []string
	pages := s3.NewListPartsPaginator(b, &s3.ListPartsInput{Bucket: b.name, Key: u.Key, UploadId: u.UploadId, MaxParts: aws.Int32(2)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range page.Parts {
			got = append(got, fmt.Sprintf("%d:%d", *p.PartNumber, *p.Size))
		}
		got = append(got, "by "+*page.Owner.ID)
	}
	if strings.Join(got, " ") != "1:5 2:1 by root 3:2 by root" {
		t.Errorf("%q", got)
	}
}

func TestUploads_LeaveNoPartsInTheTrash(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	meta, err := memleader.New(memleader.Config{Trash: true})
	check(err)
	t.Cleanup(meta.Close)
	f, ctx := serverOf(t, meta, memstore.New(memstore.Config{Node: "n1"}), nil)
	kept := func(what string, want uint64) {
		t.Helper()
		meta.View(func(v state.View) {
			if trash, err := v.Trash(); err != nil || trash.Names != want {
				t.Errorf("after %s, the trash is %+v, want %d names: %v", what, trash, want, err)
			}
		})
	}
	name, key, one := new("b"), new("f"), new(int32(1))
	check(f.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: name}, nil))
	for _, end := range []string{"an abort", "a new object", "a replaced object"} {
		u, err := f.CreateMultipartUpload(ctx, s3response.CreateMultipartUploadInput{Bucket: name, Key: key})
		check(err)
		p, err := f.UploadPart(ctx, &s3.UploadPartInput{Bucket: name, Key: key, UploadId: &u.UploadId, PartNumber: one,
			Body: strings.NewReader(end)})
		check(err)
		if end == "an abort" {
			err = f.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: name, Key: key, UploadId: &u.UploadId})
		} else {
			_, _, err = f.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: name, Key: key, UploadId: &u.UploadId,
				MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: one, ETag: p.ETag}}}})
		}
		check(err)
		kept(end, map[string]uint64{"a replaced object": 1}[end])
	}
	_, err = f.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: name, Key: key})
	check(err)
	kept("the deletion of the object", 2)
}

// A client repeats a slow request. The first one moves the last parts while the second lists them.
func TestOvertakenCompletion_BeginsAgain(t *testing.T) {
	b := newBucket(t)
	b.put("small/", "")
	of := fs.QuotaOf{Path: "/" + *b.name + "/small"}
	u := b.start("small/f")
	u.add(b, fullPart)
	var armed atomic.Bool
	f, ctx := secondServer(t, func(step string) error {
		if step == "readdir" && armed.Swap(false) {
			_, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput)
			refused(t, "the first request", err, "QuotaExceeded")
			removeQuota(t, of)
		}
		return nil
	})
	begun, err := f.upload(ctx, *b.name, *u.Key, *u.UploadId)
	if err == nil {
		_, err = begun.newAssembly(begun.assemblyName(u.CompleteMultipartUploadInput), pathTo(*b.name).Join("small").Join("f"), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	limitBytes(t, of, 1<<20) // so that the first request publishes nothing
	armed.Store(true)
	if _, _, err := f.CompleteMultipartUpload(ctx, u.CompleteMultipartUploadInput); err != nil || armed.Load() {
		t.Fatalf("overtaken: %t; %v", !armed.Load(), err)
	}
	b.holds("small/f", fullPart)
}

func TestEmptyLastPart_CompletesAnUpload(t *testing.T) {
	b := newBucket(t)
	for _, parts := range [][]string{{""}, {fullPart, ""}, {""}} { // a new object, then over an existing one
		u := b.start("f")
		for _, p := range parts {
			u.add(b, p)
		}
		u.complete(b)
		b.holds("f", parts[0])
	}
}

func TestMultipartUpload_NeedsQuotaBesideARenamedObject(t *testing.T) {
	b := newBucket(t)
	b.put("f", fullPart)
	b.put("e/other", "")
	of := fs.QuotaOf{Path: "/" + *b.name}
	limitBytes(t, of, uint64(len(fullPart)+3))
	defer removeQuota(t, of)
	u := b.start("f")
	u.add(b, fullPart)
	u.add(b, "new")
	b.rename("f", "e", "f")
	for range 2 { // the key is missing, and then empty
		_, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput)
		if err == nil || !strings.Contains(err.Error(), "Quota") {
			t.Fatalf("got %v, want a refusal by the quota", err)
		}
		b.put("f", "")
	}
	b.expect(204, b.signed("DELETE", "/e/f", ""))
	u.complete(b)
	b.holds("f", fullPart+"new")
}
