package s3server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/test/dice"
)

func TestObject_IsAFileOfTheMount(t *testing.T) {
	b := newBucket(t)
	const content = "written by S3"
	_, err := b.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: b.name, Key: aws.String("a/b/f.txt"), Body: strings.NewReader(content), ContentType: aws.String("text/x-test"),
		Metadata: map[string]string{"colour": "red", "mtime": "1234567890.123456789"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := b.content("a/b/f.txt"); string(got) != content {
		t.Errorf("the mount reads %q", got)
	}
	a, h := b.open("a/b/f.txt", 0)
	h.Release()
	if !a.Mtime.Std().Equal(time.Unix(1234567890, 123456789)) {
		t.Errorf("the mount sees the time %v", a.Mtime.Std())
	}
	out, got := b.get("a/b/f.txt")
	if got != content || *out.ETag != fmt.Sprintf(`"%x"`, md5.Sum([]byte(content))) ||
		*out.ContentType != "text/x-test" || out.Metadata["colour"] != "red" {
		t.Errorf("%q, %s, %s, %v", got, *out.ETag, *out.ContentType, out.Metadata)
	}

	b.write("a/b/f.txt", "changed by it") // with the same size; the mount has not flushed it yet
	a, h = b.open("a/b/f.txt", 0)
	h.Release()
	out, got = b.get("a/b/f.txt")
	if got != "changed by it" || out.Metadata["colour"] != "" {
		t.Errorf("after a write: %q, %v", got, out.Metadata)
	}
	if a, err = world.mount.Getattr(t.Context(), a.Ino); err != nil || *out.ETag != access.ETag(&a) {
		t.Errorf("after a write: ETag %s, want %s, %v", *out.ETag, access.ETag(&a), err)
	}
	part, err := b.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: aws.String("a/b/f.txt"),
		Range: aws.String("bytes=8-9")})
	if err != nil || *part.ContentRange != "bytes 8-9/13" {
		t.Fatalf("%v, %v", part, err)
	}
	if err := part.Body.Close(); err != nil {
		t.Error(err)
	}
}

// The parts arrive in any order, and one of them twice. The object shares their data.
func TestMultipartUpload_CopiesNoData(t *testing.T) {
	b := newBucket(t)
	key := aws.String("big")
	begun, err := b.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b.name, Key: key,
		ContentType: aws.String("text/x-test")})
	if err != nil {
		t.Fatal(err)
	}
	before := liveBytes(t)
	data := noise(13 << 20)
	contents := map[int32][]byte{1: data[:5<<20], 2: data[5<<20 : 11<<20], 3: data[11<<20:]}
	tags := map[int32]*string{}
	upload := func(n int32, content []byte) *string {
		out, err := b.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: b.name, Key: key, UploadId: begun.UploadId,
			PartNumber: &n, Body: bytes.NewReader(content)})
		if err != nil {
			t.Fatal(err)
		}
		return out.ETag
	}
	old := upload(2, data[:100]) // the client changes its mind
	for _, n := range []int32{3, 1, 2} {
		tags[n] = upload(n, contents[n])
	}
	listed, err := b.ListParts(t.Context(), &s3.ListPartsInput{Bucket: b.name, Key: key, UploadId: begun.UploadId})
	if err != nil || len(listed.Parts) != 3 || *listed.Parts[1].ETag != *tags[2] {
		t.Errorf("%+v, %v", listed, err)
	}
	complete := func(parts ...types.CompletedPart) (*s3.CompleteMultipartUploadOutput, error) {
		return b.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{Bucket: b.name, Key: key,
			UploadId: begun.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts}})
	}
	part := func(n int32, tag *string) types.CompletedPart { return types.CompletedPart{PartNumber: &n, ETag: tag} }
	_, err = complete(part(2, tags[2]), part(1, tags[1]))
	refused(t, "parts in the wrong order", err, "InvalidPartOrder")
	_, err = complete(part(1, tags[2]))
	refused(t, "another part", err, "InvalidPart")
	_, err = complete(part(2, old), part(3, tags[3]))
	refused(t, "a small part", err, "EntityTooSmall")
	out, err := complete(part(1, tags[1]), part(2, tags[2]), part(3, tags[3]))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(b.content("big"), data) {
		t.Error("the content is wrong")
	}
	if got, _ := b.get("big"); *got.ETag != *out.ETag || !strings.HasSuffix(*got.ETag, `-3"`) ||
		*got.ContentType != "text/x-test" {
		t.Errorf("ETag %s, want %s; %s", *got.ETag, *out.ETag, *got.ContentType)
	}
	if grown := liveBytes(t) - before; grown > uint64(len(data))+4096 {
		t.Errorf("an object of %d bytes takes %d", len(data), grown)
	}
	if _, err := complete(part(1, tags[1]), part(2, tags[2]), part(3, tags[3])); err != nil { // the client has lost the reply
		t.Errorf("the same again: %v", err)
	}
	_, err = complete(part(1, tags[1]))
	refused(t, "another end of a completed upload", err, "NoSuchUpload")
}

// Of several writers that all want to create an object, one succeeds.
func TestConditionalPut_HasOneWinner(t *testing.T) {
	b := newBucket(t)
	put := func(content string, in s3.PutObjectInput) error {
		in.Bucket, in.Key, in.Body = b.name, aws.String("f"), strings.NewReader(content)
		_, err := b.PutObject(t.Context(), &in)
		return err
	}
	for _, step := range []string{"create", "replace"} {
		in := s3.PutObjectInput{IfNoneMatch: aws.String("*")}
		if step == "replace" {
			out, _ := b.get("f")
			in = s3.PutObjectInput{IfMatch: out.ETag}
		}
		var writers sync.WaitGroup
		results := make([]error, 8)
		for i := range results {
			writers.Go(func() { results[i] = put(fmt.Sprint(step, i), in) })
		}
		writers.Wait()
		winner := slices.Index(results, nil)
		for i, err := range results {
			if i != winner {
				refused(t, step, err, "PreconditionFailed")
			}
		}
		if _, got := b.get("f"); winner < 0 || got != fmt.Sprint(step, winner) {
			t.Errorf("%s: %q, and the winner is %d", step, got, winner)
		}
	}
}

func TestDamagedBody_IsRefused(t *testing.T) {
	b := newBucket(t)
	for _, in := range []s3.PutObjectInput{{ChecksumCRC32: aws.String("AAAAAA==")},
		{ChecksumXXHASH64: aws.String("AAAAAAAAAAA=")}} {
		in.Bucket, in.Key, in.Body = b.name, aws.String("f"), strings.NewReader("x")
		_, err := b.PutObject(t.Context(), &in)
		refused(t, "put", err, "BadDigest")
	}
	if _, err := world.mount.Lookup(t.Context(), b.dir, "f"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file is there: %v", err)
	}
}

func TestAccounts_StayInTheirDirectories(t *testing.T) {
	b := newBucket(t)
	b.put("f", "x")
	alice, guest := client("alice"), client("guest")
	if _, err := alice.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("own")}); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if _, err := alice.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: aws.String("own")}); err != nil {
			t.Error(err)
		}
	}()
	if l, err := alice.ListBuckets(t.Context(), &s3.ListBucketsInput{}); err != nil || len(l.Buckets) != 1 ||
		*l.Buckets[0].Name != "own" {
		t.Errorf("%+v, %v", l, err)
	}
	_, err := alice.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: aws.String("f")})
	refused(t, "a bucket elsewhere", err, "NoSuchBucket")
	if _, err := guest.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: aws.String("f")}); err != nil {
		t.Error(err)
	}
	_, err = guest.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: aws.String("f"), Body: strings.NewReader("y")})
	refused(t, "a read-only account writes", err, "AccessDenied")
	_, err = guest.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: b.name, Key: aws.String("f")})
	refused(t, "a read-only account deletes", err, "AccessDenied")
	_, err = client("stranger").ListBuckets(t.Context(), &s3.ListBucketsInput{})
	refused(t, "a stranger", err, "InvalidAccessKeyId")
	for _, key := range []string{"../accounts/own", "a/../../f", ".s3-uploads/x", "a//b"} {
		if _, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: &key,
			Body: strings.NewReader("y")}); err == nil {
			t.Errorf("%s was written", key)
		}
	}
}

// Compares listings with a sorted list of the keys.
func TestListing_EqualsASortedList(t *testing.T) {
	b := newBucket(t)
	seed := dice.Rand().Uint64()
	r := rand.New(rand.NewPCG(seed, 0))
	names := []string{"a", "a-", "a.b", "a0", "b", "é"}
	var keys []string
	for range 60 {
		key := names[r.IntN(len(names))]
		for range r.IntN(3) {
			key += "/" + names[r.IntN(len(names))]
		}
		// A file cannot be a directory at the same time.
		if !slices.ContainsFunc(keys, func(k string) bool {
			return k == key || strings.HasPrefix(k, key+"/") ||
				strings.HasPrefix(key, k+"/")
		}) {
			keys = append(keys, key)
			b.put(key, "")
		}
	}
	slices.Sort(keys)
	for _, prefix := range []string{"", "a", "a/", "a/a", "b/é", "nothing"} {
		for _, delimiter := range []string{"", "/"} {
			var want []string
			for _, key := range keys {
				rest, ok := strings.CutPrefix(key, prefix)
				if before, _, cut := strings.Cut(rest, "/"); ok && cut && delimiter != "" {
					key = prefix + before + "/"
				}
				if ok && !slices.Contains(want, key) {
					want = append(want, key)
				}
			}
			slices.Sort(want)
			var got []string
			pages := s3.NewListObjectsV2Paginator(b, &s3.ListObjectsV2Input{Bucket: b.name, Prefix: &prefix,
				Delimiter: optional(delimiter), MaxKeys: aws.Int32(3)})
			for pages.HasMorePages() {
				page, err := pages.NextPage(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, o := range page.Contents {
					got = append(got, *o.Key)
				}
				for _, p := range page.CommonPrefixes {
					got = append(got, *p.Prefix)
				}
			}
			slices.SortStableFunc(got, cmp.Compare[string])
			if !slices.Equal(got, want) {
				t.Errorf("seed %d, prefix %q, delimiter %q: %q, want %q", seed, prefix, delimiter, got, want)
			}
		}
	}
}

func TestParallelPuts_CreateTheirDirectoryOnce(t *testing.T) {
	b := newBucket(t)
	for round := range 20 {
		var writers sync.WaitGroup
		for i := range 16 {
			writers.Go(func() {
				key := fmt.Sprintf("%d/a/b/%d", round, i)
				if _, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: &key,
					Body: strings.NewReader("x")}); err != nil {
					t.Errorf("%s: %v", key, err)
				}
			})
		}
		writers.Wait()
	}
}

func TestDelete_LeavesNoEmptyDirectories(t *testing.T) {
	b := newBucket(t)
	b.put("a/b/c", "")
	b.put("a/d", "")
	_, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: aws.String("a/d/"), Body: strings.NewReader("")})
	refused(t, "a directory in place of a file", err, "ObjectParentIsFile")
	objects := []types.ObjectIdentifier{{Key: aws.String("a/b/c")}, {Key: aws.String("missing")}}
	out, err := b.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: b.name, Delete: &types.Delete{Objects: objects}})
	if err != nil || len(out.Errors) > 0 || len(out.Deleted) != 2 {
		t.Errorf("%+v, %v", out, err)
	}
	a, err := world.mount.Lookup(t.Context(), b.dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := world.mount.Lookup(t.Context(), a.Ino, "b"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a/b: %v", err)
	}
	_, err = b.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: b.name})
	refused(t, "a bucket with an object", err, "BucketNotEmpty")
	if _, err := b.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: b.name, Key: aws.String("a/d")}); err != nil {
		t.Error(err)
	}
	if _, err := b.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: b.name}); err != nil {
		t.Error(err)
	}
}

func TestCopy_KeepsOrReplacesTheMetadata(t *testing.T) {
	b := newBucket(t)
	content := string(noise(100_000))
	_, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: aws.String("f"),
		Body: strings.NewReader(content), Metadata: map[string]string{"colour": "red"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		to, colour string
		directive  types.MetadataDirective
	}{{"copy", "red", types.MetadataDirectiveCopy}, {"f", "blue", types.MetadataDirectiveReplace}} {
		_, err := b.CopyObject(t.Context(), &s3.CopyObjectInput{
			Bucket: b.name, Key: &c.to, CopySource: aws.String(*b.name + "/f"), MetadataDirective: c.directive,
			Metadata: map[string]string{"colour": "blue"},
		})
		if err != nil {
			t.Fatal(err)
		}
		if out, got := b.get(c.to); got != content || out.Metadata["colour"] != c.colour {
			t.Errorf("%s: %d bytes, %v", c.to, len(got), out.Metadata)
		}
	}
}

// signedBy is the context of a request that the library has accepted.
type signedBy struct {
	context.Context
	auth.Account
}

func (s signedBy) Value(any) any { return s.Account }

// The library checks a signature first, and then calls the backend. If the account is reset between the
// two, the old secret does not count any more.
func TestResetAccount_RefusesRequestsSignedWithTheOldSecret(t *testing.T) {
	known := access.NewAccounts(func(context.Context) ([]fs.Account, error) {
		return []fs.Account{{Name: "alice", Secret: "the-new-secret", User: "root", Root: true}}, nil
	})
	f := &files{life: t.Context(), fs: world.mount, accounts: known, log: slog.New(slog.DiscardHandler)}
	for secret, accepted := range map[string]bool{"the-new-secret": true, "the-old-secret": false} {
		if _, err := f.tree(signedBy{t.Context(), auth.Account{Access: "alice", Secret: secret}}); (err == nil) != accepted {
			t.Errorf("%s: %v", secret, err)
		}
	}
}
