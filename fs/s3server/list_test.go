package s3server

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"dfs/fs"
	"dfs/fs/vfs"
)

func unescaped(t *testing.T, text *string) string {
	t.Helper()
	key, err := url.QueryUnescape(value(text))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// listed is one page of any kind of listing.
type listed struct {
	keys     []*string
	prefixes []types.CommonPrefix
	next     *string // nil after the last page
}

// listers returns a function for each kind of listing, which asks for encoded keys.
func (b *bucket) listers(prefix, delimiter string, limit int32) map[string]func(after *string) listed {
	t, code := b.t, types.EncodingTypeUrl
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	return map[string]func(*string) listed{
		"version 1": func(after *string) (l listed) {
			out, err := b.ListObjects(t.Context(), &s3.ListObjectsInput{Bucket: b.name, Prefix: &prefix, Delimiter: &delimiter,
				MaxKeys: &limit, EncodingType: code, Marker: new(unescaped(t, after))})
			check(err)
			for _, o := range out.Contents {
				l.keys = append(l.keys, o.Key)
			}
			if unescaped(t, out.Prefix) != prefix {
				t.Errorf("the prefix %q came back as %q", prefix, *out.Prefix)
			}
			return listed{l.keys, out.CommonPrefixes, out.NextMarker}
		},
		"version 2": func(after *string) (l listed) {
			out, err := b.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b.name, Prefix: &prefix, Delimiter: &delimiter,
				MaxKeys: &limit, EncodingType: code, ContinuationToken: after})
			check(err)
			for _, o := range out.Contents {
				l.keys = append(l.keys, o.Key)
			}
			return listed{l.keys, out.CommonPrefixes, out.NextContinuationToken}
		},
		"versions": func(after *string) (l listed) {
			out, err := b.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: b.name, Prefix: &prefix,
				Delimiter: &delimiter, MaxKeys: &limit, EncodingType: code, KeyMarker: new(unescaped(t, after))})
			check(err)
			for _, o := range out.Versions {
				if l.keys = append(l.keys, o.Key); *o.VersionId != "null" || !*o.IsLatest {
					t.Errorf("%+v", o)
				}
			}
			return listed{l.keys, out.CommonPrefixes, out.NextKeyMarker}
		},
	}
}

func TestEveryListing_HasEachKeyOnceInPages(t *testing.T) {
	b := newBucket(t)
	keys := []string{"a\x01", "a +%", "a-", "a-b/c", "a/", "a/a-1", "a/a-2", "a/b/c", "a0/", "b/x-y/z", "é", "\xff"}
	for _, key := range keys {
		b.put(key, "")
	}
	for _, prefix := range []string{"", "a", "a/", "a +%", "b/x"} {
		for _, delimiter := range []string{"", "/", "-", "/a"} {
			var want []string
			for _, key := range keys {
				if rest, ok := strings.CutPrefix(key, prefix); ok {
					if before, _, cut := strings.Cut(rest, delimiter); cut && delimiter != "" {
						key = prefix + before + delimiter
					}
					want = append(want, key)
				}
			}
			want = slices.Compact(want)
			for kind, list := range b.listers(prefix, delimiter, int32(1+len(prefix))) {
				var got []string
				for page := list(nil); len(got) <= len(keys); page = list(page.next) {
					for _, p := range page.prefixes {
						page.keys = append(page.keys, p.Prefix)
					}
					for _, key := range page.keys {
						got = append(got, unescaped(t, key))
					}
					if slices.Sort(got[len(got)-len(page.keys):]); page.next == nil {
						break
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s, prefix %q, delimiter %q: %q, want %q", kind, prefix, delimiter, got, want)
				}
			}
		}
	}
}

func TestListing_HasTheFieldsThatWereAskedFor(t *testing.T) {
	b := newBucket(t)
	b.put("f", "x")
	for query, fields := range map[string][2]string{ // one that is there, and one that is not
		"":                                 {"<Marker></Marker>", "<Delimiter>"},
		"?marker=a":                        {"<ID>root</ID>", "<NextMarker>"},
		"?list-type=2":                     {"<KeyCount>1<", "<Owner>"},
		"?list-type=2&fetch-owner=true":    {"<ID>root</ID>", "<ContinuationToken>"},
		"?list-type=2&max-keys=0":          {"<IsTruncated>false<", "<Key>"},
		"?list-type=2&start-after=f":       {"<StartAfter>f<", "<Key>"},
		"?encoding-type=url&prefix=%C3%A9": {"<Prefix>é<", "<Key>"},
	} {
		if text := b.expect(200, b.signed("GET", query, "")); !strings.Contains(text, fields[0]) || strings.Contains(text, fields[1]) {
			t.Errorf("%q: %s", query, text)
		}
	}
	for _, query := range []string{"encoding-type=base64", "list-type=2&continuation-token=%25", "versions&version-id-marker=3"} {
		b.expect(400, b.signed("GET", "?"+query, ""))
	}
}

func TestListOfBuckets_ComesInPages(t *testing.T) {
	b := newBucket(t)
	want := []string{*b.name + "-%41", *b.name + "-B", *b.name + "-c"}
	for _, name := range want {
		if _, err := world.mount.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, name, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	pages := s3.NewListBucketsPaginator(b, &s3.ListBucketsInput{Prefix: aws.String(*b.name + "-"), MaxBuckets: aws.Int32(1)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		if err != nil || len(page.Buckets) != 1 {
			t.Fatalf("%+v, %v", page, err)
		}
		got = append(got, *page.Buckets[0].Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestDeleteObjects_IsQuietOnRequestAndBounded(t *testing.T) {
	b := newBucket(t)
	b.put("0", "x")
	var objects []types.ObjectIdentifier
	for i := range pageMax + 1 {
		objects = append(objects, types.ObjectIdentifier{Key: new(fmt.Sprint(i))})
	}
	_, err := b.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: b.name, Delete: &types.Delete{Objects: objects}})
	refused(t, "too many keys", err, "MalformedXML")
	b.has("0", "x")
	objects[1].VersionId = aws.String("3")
	out, err := b.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: b.name,
		Delete: &types.Delete{Objects: objects[:2], Quiet: aws.Bool(true)}})
	if err != nil || len(out.Deleted) != 0 || len(out.Errors) != 1 || b.exists("0") {
		t.Errorf("%+v, %v", out, err)
	}
}
