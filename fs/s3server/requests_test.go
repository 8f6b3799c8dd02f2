package s3server

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"mime/multipart"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"dfs/test/must"
)

// signed returns a request of the account root for a path in the bucket. Headers have the form
// "Name: value".
func (b *bucket) signed(method, path, body string, headers ...string) *http.Request {
	b.t.Helper()
	return b.signedURL(method, "http://"+world.addr+"/"+*b.name+path, body, headers...)
}

func (b *bucket) signedURL(method, url, body string, headers ...string) *http.Request {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	for _, h := range headers {
		if name, value, _ := strings.Cut(h, ": "); name == "Host" {
			r.Host = value
		} else {
			r.Header.Set(name, value)
		}
	}
	payload := r.Header.Get("X-Amz-Content-Sha256")
	who := aws.Credentials{AccessKeyID: "root", SecretAccessKey: secretOf("root")}
	if err := v4.NewSigner().SignHTTP(b.t.Context(), who, r, payload, "s3", "us-east-1", time.Now()); err != nil {
		b.t.Fatal(err)
	}
	return r
}

// expect fails the test unless a request gets a status. It returns the body of the reply.
func (b *bucket) expect(status int, r *http.Request) string {
	b.t.Helper()
	resp, err := web.Transport.RoundTrip(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		b.t.Errorf("%s %s %v: status %d, want %d: %s, %v", r.Method, r.URL, r.Header, resp.StatusCode, status, text, err)
	}
	return string(text)
}

func (b *bucket) has(key, content string) {
	b.t.Helper()
	if _, got := b.get(key); got != content {
		b.t.Errorf("%s has %q, want %q", key, got, content)
	}
}

func TestMissingProtections_AreRefused(t *testing.T) {
	b := newBucket(t)
	b.put("f", "old")
	b.put("source", "new")
	for _, header := range []string{
		"X-Amz-Server-Side-Encryption: aws:kms", "X-Amz-Server-Side-Encryption-Customer-Algorithm: AES256",
		"X-Amz-Object-Lock-Legal-Hold: ON",
		"X-Amz-Object-Lock-Mode: COMPLIANCE", "X-Amz-Acl: public-read", "X-Amz-Grant-Read: id=guest",
		"X-Amz-Tagging: a=b", "X-Amz-Write-Offset-Bytes: 3",
		"Content-Range: bytes 3-5/6", "If-Unmodified-Since: Mon, 02 Jan 2006 15:04:05 GMT",
	} {
		b.expect(501, b.signed("PUT", "/f", "new", header))
		b.expect(501, b.signed("PUT", "/f", "", header, "X-Amz-Copy-Source: "+*b.name+"/source"))
		b.expect(501, b.signed("POST", "/f?uploads", "", header))
	}
	// The library would take these for an upload or a deletion of the object itself.
	for _, query := range []string{"renameObject", "encryption", "x-amz-server-side-encryption=AES256", "x-amz-copy-source=a/b"} {
		b.expect(501, b.signed("PUT", "/f?"+query, ""))
	}
	for _, query := range []string{"retention", "uploads", "uploadid=1", "partNumber=1"} {
		b.expect(501, b.signed("DELETE", "/f?"+query, ""))
	}
	b.expect(400, b.signed("DELETE", "/f?versionId=3", ""))
	b.expect(400, b.signed("GET", "/f?versionId=3", ""))
	b.expect(400, b.signed("PUT", "/f", "", "X-Amz-Copy-Source: "+*b.name+"/source?versionId=3"))
	b.expect(501, b.signed("PUT", "-locked", "", "X-Amz-Bucket-Object-Lock-Enabled: true"))
	b.has("f", "old")
	b.expect(200, b.signed("PUT", "/f?x-id=PutObject&x-amz-meta-colour=red", "new", "X-Amz-Acl: private",
		"X-Amz-Object-Lock-Legal-Hold: OFF"))
	if out, _ := b.get("f"); out.Metadata["colour"] != "red" {
		t.Errorf("the metadata is %v", out.Metadata)
	}

	empty := newBucket(t)
	empty.expect(501, empty.signed("DELETE", "?notification", ""))
	empty.expect(200, empty.signed("HEAD", "", ""))
}

func TestFormWithAMissingProtection_IsRefused(t *testing.T) {
	b := newBucket(t)
	for status, extra := range map[int]map[string]string{204: {"acl": "private"},
		501: {"x-amz-server-side-encryption": "AES256"}} {
		form, err := s3.NewPresignClient(b.Client).PresignPostObject(t.Context(), &s3.PutObjectInput{Bucket: b.name,
			Key: aws.String("f")}, func(o *s3.PresignPostOptions) {
			o.Conditions = append(o.Conditions, extra)
		})
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(form.Values, extra)
		var body bytes.Buffer
		w := multipart.NewWriter(&body)
		for name, value := range form.Values {
			err = errors.Join(err, w.WriteField(name, value))
		}
		file, failed := w.CreateFormFile("file", "f")
		if err = errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(file, status)
		if err := errors.Join(w.WriteField("x-ignore-submit", "no content"), w.Close()); err != nil {
			t.Fatal(err)
		}
		r, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+world.addr+"/"+*b.name, &body)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", w.FormDataContentType())
		b.expect(status, r)
	}
	b.has("f", "204")
}

func TestLargeForm_IsReceivedOnlyWithItsSignature(t *testing.T) {
	b := newBucket(t)
	form := must.Get(s3.NewPresignClient(b.Client).PresignPostObject(t.Context(),
		&s3.PutObjectInput{Bucket: b.name, Key: aws.String("f")}))
	var body strings.Builder
	w, content := multipart.NewWriter(&body), strings.Repeat("x", unsignedFormMax)
	for name, value := range form.Values {
		must.Do(w.WriteField(name, value))
	}
	fmt.Fprint(must.Get(w.CreateFormFile("file", "f")), content)
	must.Do(w.Close())
	whole := fmt.Sprintf("POST /%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		*b.name, w.FormDataContentType(), body.Len(), &body)
	forged := strings.Replace(whole, form.Values["X-Amz-Signature"], strings.Repeat("0", 64), 1)
	for status, text := range map[int]string{204: whole, 403: forged[:32<<10]} {
		conn := send(t, world.addr, text)
		_ = conn.(*net.TCPConn).CloseWrite()
		if reply := must.Get(http.ReadResponse(bufio.NewReader(conn), nil)); reply.StatusCode != status {
			t.Errorf("%s, want %d", reply.Status, status)
		}
	}
	b.has("f", content)
}

func TestConditions_AreHonouredOrRefused(t *testing.T) {
	b := newBucket(t)
	tag, source := *b.put("f", "old").ETag, "X-Amz-Copy-Source: "+*b.name+"/source"
	b.put("source", "new")
	b.put("d/", "")
	b.expect(412, b.signed("PUT", "/f", "", source, "If-None-Match: *"))
	b.expect(412, b.signed("PUT", "/f", "", source, `If-Match: "other"`))
	b.expect(403, b.signed("PUT", "/f", "", source, "X-Amz-Source-Expected-Bucket-Owner: guest"))
	b.expect(400, b.signed("PUT", "/f", "", source, "X-Amz-Copy-Source-If-Unmodified-Since: yesterday"))
	b.expect(501, b.signed("PUT", "/f", "", source, "X-Amz-Copy-Source-Range: bytes=0-1"))
	b.expect(400, b.signed("PUT", "/f", "new", `If-Match: ""`))
	b.expect(412, b.signed("PUT", "/d/", "", "If-None-Match: *"))
	b.expect(412, b.signed("POST", "/f?uploads", "", "If-None-Match: *"))
	b.expect(400, b.signed("DELETE", "/f", "", "X-Amz-If-Match-Size: large"))
	b.expect(400, b.signed("DELETE", "/f", "", "X-Amz-If-Match-Last-Modified-Time: Thu, 01 Jan 2099 00:00:00 GMT"))
	b.expect(501, b.signed("DELETE", "/f", "", "If-None-Match: *"))
	remove := func(x types.ObjectIdentifier) *s3.DeleteObjectsOutput {
		x.Key = aws.String("f")
		out, err := b.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: b.name,
			Delete: &types.Delete{Objects: []types.ObjectIdentifier{x}}})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for _, x := range []types.ObjectIdentifier{{ETag: aws.String(`"other"`)}, {Size: aws.Int64(1)},
		{VersionId: aws.String("3")}, {LastModifiedTime: aws.Time(time.Unix(1e9, 0))}} {
		if out := remove(x); len(out.Errors) != 1 {
			t.Fatalf("%+v: %+v", x, out)
		}
	}
	b.has("f", "old")

	out, _ := b.get("f")
	b.expect(200, b.signed("GET", "/f", "", "If-Unmodified-Since: "+out.LastModified.Format(http.TimeFormat)))
	b.expect(206, b.signed("GET", "/f", "", "Range: bytes=1-", "If-Range: "+tag))
	b.expect(200, b.signed("GET", "/f", "", "Range: bytes=1-", `If-Range: "other"`))
	if out := remove(types.ObjectIdentifier{ETag: &tag, VersionId: aws.String("null"),
		LastModifiedTime: out.LastModified}); len(out.Deleted) != 1 {
		t.Errorf("%+v", out)
	}

	u := b.begin("late", "If-None-Match: *")
	b.expect(412, b.signed("DELETE", "/late?uploadId="+*u.UploadId, "",
		"X-Amz-If-Match-Initiated-Time: Mon, 02 Jan 2006 15:04:05 GMT"))
	u.add(b, "parts")
	b.put("late", "first")
	_, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput)
	refused(t, "an upload that began with If-None-Match", err, "PreconditionFailed")
}

// multi is a multipart upload, as the request that completes it.
type multi struct {
	*s3.CompleteMultipartUploadInput
}

func (b *bucket) begin(key string, headers ...string) multi {
	b.t.Helper()
	_, id, _ := strings.Cut(b.expect(200, b.signed("POST", "/"+key+"?uploads", "", headers...)), "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	return multi{&s3.CompleteMultipartUploadInput{Bucket: b.name, Key: &key, UploadId: &id,
		MultipartUpload: &types.CompletedMultipartUpload{}}}
}

// add uploads the next part. The SDK sends its CRC-32.
func (u multi) add(b *bucket, content string) {
	b.t.Helper()
	n := int32(len(u.MultipartUpload.Parts) + 1)
	out, err := b.UploadPart(b.t.Context(), &s3.UploadPartInput{
		Bucket: u.Bucket, Key: u.Key, UploadId: u.UploadId, PartNumber: &n, Body: strings.NewReader(content),
		ChecksumAlgorithm: types.ChecksumAlgorithmCrc32,
	})
	if err != nil {
		b.t.Fatal(err)
	}
	u.MultipartUpload.Parts = append(u.MultipartUpload.Parts, types.CompletedPart{PartNumber: &n, ETag: out.ETag})
}

func TestChecksumsOfAMultipartUpload_AreVerified(t *testing.T) {
	b := newBucket(t)
	first, last := string(noise(5<<20)), "end"
	crc := func(s string) *string {
		return aws.String(base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(s)))))
	}
	ofSums := func(one, two string) *string {
		a, b := sha256.Sum256([]byte(one)), sha256.Sum256([]byte(two))
		sum := sha256.Sum256(append(a[:], b[:]...))
		return aws.String(base64.StdEncoding.EncodeToString(sum[:]) + "-2")
	}
	for code, set := range map[string]func(u multi, last string){
		"InvalidPart": func(u multi, last string) { u.MultipartUpload.Parts[1].ChecksumCRC32 = crc(last) },
		"BadDigest":   func(u multi, last string) { u.ChecksumCRC32 = crc(first + last) },
		"BadDigest ":  func(u multi, last string) { u.ChecksumSHA256 = ofSums(first, last) }, // the parts must be read
	} {
		u := b.begin("f")
		u.add(b, first)
		u.add(b, last)
		set(u, "other")
		_, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput)
		refused(t, "a wrong checksum", err, strings.TrimSpace(code))
		set(u, last)
		if _, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput); err != nil {
			t.Errorf("%s: %v", code, err)
		}
	}
}

// Without a checksum, only the length tells that the client has disconnected.
func TestInterruptedUpload_LeavesTheOldObject(t *testing.T) {
	b := newBucket(t)
	b.put("f", "old")
	for _, size := range []int{100, 1 << 20} {
		var text bytes.Buffer
		if err := b.signed("PUT", "/f", string(noise(size))).Write(&text); err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", world.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err = conn.Write(text.Bytes()[:text.Len()-size/2]); err == nil {
			err = conn.(*net.TCPConn).CloseWrite()
		}
		if err != nil {
			t.Fatal(err)
		}
		if line, _ := bufio.NewReader(conn).ReadString('\n'); strings.Contains(line, " 200 ") { // or no reply
			t.Errorf("half of %d bytes: %q", size, line)
		}
	}
	if got := b.content("f"); string(got) != "old" {
		t.Errorf("the object has %d bytes", len(got))
	}
}
