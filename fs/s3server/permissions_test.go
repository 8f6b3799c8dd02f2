package s3server

import (
	"crypto/md5"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// as returns the same bucket for another account.
func (b *bucket) as(account string) *bucket { return &bucket{client(account), b.t, b.name, b.dir} }

// find returns a file as the mount sees it. An empty path is the bucket.
func (b *bucket) find(path string) (a fs.Attr, err error) {
	a, err = world.mount.Getattr(b.t.Context(), b.dir)
	for name := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' }) {
		if err == nil {
			a, err = world.mount.Lookup(b.t.Context(), a.Ino, name)
		}
	}
	return a, err
}

func (b *bucket) attr(path string) fs.Attr {
	b.t.Helper()
	a, err := b.find(path)
	if err != nil {
		b.t.Fatal(err)
	}
	return a
}

func (b *bucket) exists(path string) bool {
	b.t.Helper()
	_, err := b.find(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.t.Fatal(err)
	}
	return err == nil
}

func (b *bucket) setattr(path string, s fs.Setattr) {
	b.t.Helper()
	if _, err := world.mount.Setattr(b.t.Context(), b.attr(path).Ino, s); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bucket) chmod(path string, mode uint32) {
	b.t.Helper()
	b.setattr(path, fs.Setattr{Set: fs.SetMode, Mode: mode})
}

// privateACL is u::rwx,g::rwx,o::---.
const privateACL = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x04\x00\x07\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"

func TestNewObjects_InheritAsFilesOnAMountDo(t *testing.T) {
	b := newBucket(t)
	b.put("secret/", "")
	b.put("source", "x")
	b.setattr("secret", fs.Setattr{Set: fs.SetMode | fs.SetGID, Mode: 0o2775, GID: 4242})
	dir := b.attr("secret").Ino
	if err := world.mount.Setxattr(t.Context(), dir, fs.XattrACLDefault, []byte(privateACL), 0); err != nil {
		t.Fatal(err)
	}
	want, h, err := world.mount.Create(t.Context(), vfs.Caller{Umask: access.Umask}, dir, "mount",
		access.FileMode, syscall.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	h.Release()
	for _, below := range []string{"", "/in/new/directories"} {
		put, copied, parts := "secret/put"+below+"f", "secret/copy"+below+"f", "secret/parts"+below+"f"
		b.put(put, "x")
		b.expect(200, b.signed("PUT", "/"+copied, "", "X-Amz-Copy-Source: "+*b.name+"/source"))
		u := b.begin(parts)
		u.add(b, "x")
		_, err := b.as("nobody").ListParts(t.Context(), &s3.ListPartsInput{Bucket: b.name, Key: u.Key, UploadId: u.UploadId})
		refused(t, "another user's upload", err, "AccessDenied")
		if _, err := b.CompleteMultipartUpload(t.Context(), u.CompleteMultipartUploadInput); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{put, copied, parts} {
			if a := b.attr(key); a.Mode != want.Mode || a.GID != want.GID {
				t.Errorf("%s has %o:%d, want %o:%d", key, a.Mode, a.GID, want.Mode, want.GID)
			}
		}
	}
}

func TestUnreadableFile_CannotBecomeAPart(t *testing.T) {
	b := newBucket(t)
	b.chmod("", 0o777)
	b.put("private", "only for root")
	b.chmod("private", 0o600)
	user, tag := b.as("nobody"), strings.Repeat("0", 32)
	u, err := user.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b.name, Key: aws.String("out")})
	if err != nil {
		t.Fatal(err)
	}
	if err := world.mount.Rename(t.Context(), b.dir, "private", b.attr(uploadsDir+"/"+*u.UploadId).Ino,
		partName(1, tag), 0); err != nil {
		t.Fatal(err)
	}
	_, err = user.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
		Bucket: b.name, Key: u.Key, UploadId: u.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: &tag}}},
	})
	refused(t, "complete", err, "AccessDenied")
}

func TestUserWhoMayNotWrite_CannotBeginAnUploadOrEndThoseOfOthers(t *testing.T) {
	b := newBucket(t)
	u := b.begin("f") // now the directory of the uploads exists
	user := b.as("nobody")
	_, err := user.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b.name, Key: aws.String("g")})
	refused(t, "begin", err, "AccessDenied")

	for _, path := range []string{"", uploadsDir, uploadsDir + "/" + *u.UploadId} { // only the root directory is not his
		b.setattr(path, fs.Setattr{Set: fs.SetUID, UID: 65534})
	}
	_, err = user.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: b.name})
	refused(t, "delete the bucket", err, "AccessDenied")
	u.add(b, "the upload is still there")
}

// keys returns the keys and common prefixes of all pages of a listing.
func (b *bucket) keys(prefix, delimiter string) (keys []string, err error) {
	pages := s3.NewListObjectsV2Paginator(b, &s3.ListObjectsV2Input{Bucket: b.name, Prefix: &prefix,
		Delimiter: optional(delimiter), MaxKeys: aws.Int32(1)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(b.t.Context())
		if err != nil {
			return nil, err
		}
		for _, o := range page.Contents {
			keys = append(keys, *o.Key)
		}
		for _, p := range page.CommonPrefixes {
			keys = append(keys, *p.Prefix)
		}
	}
	return keys, nil
}

func TestListing_IsCompleteOrAnError(t *testing.T) {
	b := newBucket(t)
	for _, key := range []string{"closed/f", "open/" + uploadsDir + "/f", "private"} {
		b.put(key, "x")
	}
	b.begin("unfinished")
	b.chmod("closed", 0o700)
	b.chmod("private", 0o600)
	user := b.as("nobody")
	for _, c := range [][2]string{{"", ""}, {"closed/", "/"}, {"closed/f", ""}, {"closed/sub/", ""}} {
		_, err := user.keys(c[0], c[1])
		refused(t, fmt.Sprintf("list %q", c), err, "AccessDenied")
	}
	for c, want := range map[[2]string]string{
		{"", "/"}: "closed/ open/ private", {"open", ""}: "open/" + uploadsDir + "/f", {uploadsDir + "/", "/"}: "",
		{"../" + *b.name + "/", "/"}: "",
	} {
		if got, err := user.keys(c[0], c[1]); err != nil || strings.Join(got, " ") != want {
			t.Errorf("list %q: %q, %v", c, got, err)
		}
	}
	l, err := user.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b.name, Prefix: aws.String("private")})
	if err != nil || *l.Contents[0].ETag == fmt.Sprintf(`"%x"`, md5.Sum([]byte("x"))) {
		t.Errorf("the listing has a hash of what the user may not read: %v", err)
	}
}

func TestUpload_GetsNoPartsInADirectoryOfAnotherUser(t *testing.T) {
	b := newBucket(t)
	b.setattr("", fs.Setattr{Set: fs.SetMode, Mode: 0o777})
	user := b.as("nobody")
	u := b.begin("f")
	b.setattr(uploadsDir+"/"+*u.UploadId, fs.Setattr{Set: fs.SetUID, UID: 65534})
	u.add(user, "the first part")
	b.setattr(uploadsDir+"/"+*u.UploadId, fs.Setattr{Set: fs.SetUID | fs.SetMode, UID: 1000, Mode: 0o777})
	_, err := user.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: b.name, Key: u.Key, UploadId: u.UploadId,
		PartNumber: aws.Int32(2), Body: strings.NewReader("secret")})
	refused(t, "upload a part", err, "AccessDenied")
}
