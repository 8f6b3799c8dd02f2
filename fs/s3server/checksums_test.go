package s3server

import (
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
)

var hashes = map[types.ChecksumAlgorithm]func() hash.Hash{
	types.ChecksumAlgorithmCrc32:     func() hash.Hash { return crc32.NewIEEE() },
	types.ChecksumAlgorithmCrc32c:    func() hash.Hash { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) },
	types.ChecksumAlgorithmCrc64nvme: func() hash.Hash { return crc64.New(crc64.MakeTable(0x9a6c9329ac4bc9b5)) },
	types.ChecksumAlgorithmSha1:      sha1.New,
	types.ChecksumAlgorithmSha256:    sha256.New,
}

func rawSum(algorithm types.ChecksumAlgorithm, content string) string {
	h := hashes[algorithm]()
	h.Write([]byte(content))
	return string(h.Sum(nil))
}

func sumOf(algorithm types.ChecksumAlgorithm, content string) *string {
	return new(base64.StdEncoding.EncodeToString([]byte(rawSum(algorithm, content))))
}

// hasSum fails the test unless a reply has just this checksum, or none for nil.
func hasSum[T any](t *testing.T, reply *T, err error, algorithm types.ChecksumAlgorithm, sum *string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	var want []checksum
	if sum != nil {
		want = []checksum{{Algorithm: hashType(algorithm), Value: *sum}}
	}
	if got := checksumsIn(reply); !slices.Equal(got, want) {
		t.Errorf("%T has %v, want %v", reply, got, want)
	}
}

func (b *bucket) head(key string, in s3.HeadObjectInput) (*s3.HeadObjectOutput, error) {
	in.Bucket, in.Key, in.ChecksumMode = b.name, &key, types.ChecksumModeEnabled
	return b.HeadObject(b.t.Context(), &in)
}

func TestChecksum_StaysWithItsContent(t *testing.T) {
	b := newBucket(t)
	for algorithm := range hashes {
		want := sumOf(algorithm, "content")
		put, err := b.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: aws.String("f"),
			Body: strings.NewReader("content"), ChecksumAlgorithm: algorithm})
		hasSum(t, put, err, algorithm, want)
		head, err := b.head("f", s3.HeadObjectInput{})
		hasSum(t, head, err, algorithm, want)
		head, err = b.head("f", s3.HeadObjectInput{Range: aws.String("bytes=1-")})
		hasSum(t, head, err, algorithm, nil)
		for asked, gets := range map[types.ChecksumAlgorithm]types.ChecksumAlgorithm{"": algorithm, "SHA1": "SHA1"} {
			copied, err := b.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: b.name, Key: aws.String("g"),
				CopySource: aws.String(*b.name + "/f"), ChecksumAlgorithm: asked})
			if err != nil {
				t.Fatal(err)
			}
			hasSum(t, copied.CopyObjectResult, nil, gets, sumOf(gets, "content"))
		}
		l, err := b.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b.name})
		if err != nil || !slices.Equal(l.Contents[0].ChecksumAlgorithm, []types.ChecksumAlgorithm{algorithm}) {
			t.Errorf("%+v, %v", l, err)
		}
		mtime := b.attr("f").Mtime
		b.write("f", "changed")
		b.setattr("f", fs.Setattr{Set: fs.SetMtime, Mtime: mtime})
		head, err = b.head("f", s3.HeadObjectInput{})
		hasSum(t, head, err, algorithm, nil)
	}
	if text := b.expect(400, b.signed("PUT", "/f", "x", "X-Amz-Checksum-Sha256: bad")); !strings.Contains(text, "BadDigest") {
		t.Error(text)
	}
}

// SDKs send a checksum after the body if they use TLS.
func TestChecksumAfterTheBody_IsStored(t *testing.T) {
	b := newBucket(t)
	want := sumOf("CRC32C", "content")
	b.expect(200, b.signed("PUT", "/f", "7\r\ncontent\r\n0\r\nx-amz-checksum-crc32c:"+*want+"\r\n\r\n",
		"X-Amz-Content-Sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER", "X-Amz-Trailer: x-amz-checksum-crc32c",
		"X-Amz-Decoded-Content-Length: 7", "Content-Encoding: aws-chunked, br"))
	head, err := b.head("f", s3.HeadObjectInput{})
	if hasSum(t, head, err, "CRC32C", want); *head.ContentEncoding != "br" {
		t.Errorf("the encoding is %s", *head.ContentEncoding)
	}
}

func TestMultipartObject_KeepsItsPartsAndTheirChecksums(t *testing.T) {
	b := newBucket(t)
	b.put("source", fullPart)
	for _, c := range []struct {
		algorithm types.ChecksumAlgorithm
		kind      types.ChecksumType
	}{{"CRC32", "COMPOSITE"}, {"CRC32C", "FULL_OBJECT"}, {"CRC64NVME", "FULL_OBJECT"}, {"SHA1", "COMPOSITE"}, {"SHA256", "COMPOSITE"}} {
		want := sumOf(c.algorithm, fullPart+"end")
		if c.kind == types.ChecksumTypeComposite {
			want = new(*sumOf(c.algorithm, rawSum(c.algorithm, fullPart)+rawSum(c.algorithm, "end")) + "-2")
		}
		u := b.begin("f", "X-Amz-Checksum-Algorithm: "+string(c.algorithm), "X-Amz-Checksum-Type: "+string(c.kind))
		hasSum(t, u.copy(b, "source"), nil, c.algorithm, sumOf(c.algorithm, fullPart))
		u.add(b, "end")
		parts, err := b.ListParts(t.Context(), &s3.ListPartsInput{Bucket: b.name, Key: u.Key, UploadId: u.UploadId})
		if err != nil || parts.ChecksumAlgorithm != c.algorithm {
			t.Fatalf("%+v, %v", parts, err)
		}
		hasSum(t, &parts.Parts[1], nil, c.algorithm, sumOf(c.algorithm, "end"))
		for range 2 { // the client has lost the first reply
			hasSum(t, u.complete(b), nil, c.algorithm, want)
		}
		got, err := b.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: u.Key, PartNumber: aws.Int32(2),
			ChecksumMode: types.ChecksumModeEnabled})
		hasSum(t, got, err, c.algorithm, sumOf(c.algorithm, "end"))
		if text, err := io.ReadAll(got.Body); err != nil || string(text) != "end" || *got.PartsCount != 2 || got.Body.Close() != nil {
			t.Errorf("part 2 of %d: %q, %v", *got.PartsCount, text, err)
		}
		for i, content := range []string{fullPart, "end"} {
			a, err := b.GetObjectAttributes(t.Context(), &s3.GetObjectAttributesInput{
				Bucket: b.name, Key: u.Key, MaxParts: aws.Int32(1), PartNumberMarker: new(fmt.Sprint(i)),
				ObjectAttributes: []types.ObjectAttributes{"Checksum", "ObjectParts"},
			})
			if err != nil {
				t.Fatal(err)
			}
			p := a.ObjectParts
			if *p.TotalPartsCount != 2 || *p.IsTruncated != (i == 0) || len(p.Parts) != 1 || *p.Parts[0].Size != int64(len(content)) ||
				a.Checksum.ChecksumType != c.kind || !a.LastModified.Equal(*got.LastModified) {
				t.Fatalf("%+v, %+v", a, p)
			}
			hasSum(t, a.Checksum, nil, c.algorithm, want)
			hasSum(t, &p.Parts[0], nil, c.algorithm, sumOf(c.algorithm, content))
		}
	}
	b.expect(400, b.signed("GET", "/f?partNumber=3", ""))
	b.expect(400, b.signed("GET", "/source?partNumber=2", ""))
}

func TestManyParts_FitIntoTheMetadata(t *testing.T) {
	for _, c := range []struct {
		algorithm     types.ChecksumAlgorithm
		parts, growth int
		sizes, sums   bool
	}{{"CRC32", partsMax, 0, true, true}, {"SHA256", 1400, 0, true, true}, {"SHA256", partsMax, 0, true, false},
		{"CRC32", partsMax, 1, false, false}} {
		sum := checksum{Algorithm: hashType(c.algorithm), Value: *sumOf(c.algorithm, "x")}
		m, parts := metadata{Checksum: sum}, make([]part, c.parts)
		for i := range parts {
			parts[i].Attr.Size, parts[i].checksum = uint64(5<<20+i*c.growth), sum
			m.Size += parts[i].Attr.Size
		}
		m.setParts(parts)
		list := m.parts()
		if len(m.encode()) > fs.XattrMax || (len(list) == c.parts) != c.sizes || c.sizes && (list[7].checksum == sum) != c.sums {
			t.Errorf("%+v: %d bytes, %d parts", c, len(m.encode()), len(list))
		}
	}
}

// The fields are found by name, so the compiler does not notice if a library renames one.
func TestLibrary_HasAFieldForEachChecksum(t *testing.T) {
	for _, algorithm := range algorithms {
		roundTrip[s3response.PutObjectInput](t, algorithm)
		roundTrip[s3response.PutObjectOutput](t, algorithm)
		roundTrip[s3response.Part](t, algorithm)
		roundTrip[s3response.CopyPartResult](t, algorithm)
		roundTrip[s3response.CopyObjectResult](t, algorithm)
		roundTrip[s3response.CompleteMultipartUploadResult](t, algorithm)
		roundTrip[s3.UploadPartOutput](t, algorithm)
	}
}

func roundTrip[T any](t *testing.T, algorithm utils.HashType) {
	t.Helper()
	message, c := new(T), checksum{Algorithm: algorithm, Value: "x"}
	setChecksum(message, c)
	hasSum(t, message, nil, c.name(), &c.Value)
}
