package s3server

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/retry"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// newObject checks that an object can be put, and creates a file without a name for it. The file
// inherits the group and the default ACL of the object's directory.
func (t *tree) newObject(p access.Path, pre access.Condition) (*vfs.Handle, error) {
	for try := 1; ; try++ {
		dir, err := t.CheckPutWith(t.life, p, access.Put{If: pre, Base: 1})
		if err != nil {
			return nil, err
		}
		// The directory is removed if its last object is deleted just now.
		if h, err := t.NewFile(t.life, dir); !errors.Is(err, fs.ErrNotExist) || try == tries {
			return h, err
		}
	}
}

// tries bounds how often a request begins again because others change its object or directory.
const tries = 32

// receive writes a body to a new file, and returns its size and hashes. length is what the client
// has announced, or nil: the library does not report that a connection has ended before that.
func (f *files) receive(h *vfs.Handle, body io.Reader, length *int64, sums checksums) (m metadata, err error) {
	body, verified, err := sums.verified(body)
	if err != nil {
		return m, err
	}
	sum := md5.New() // what clients expect as the ETag; it protects nothing
	if m.Size, err = access.Receive(f.life, h, io.TeeReader(body, sum)); err != nil {
		return m, err
	}
	if length != nil && int64(m.Size) != *length {
		return m, fmt.Errorf("%w: %d of %d bytes", access.ErrBody, m.Size, *length)
	}
	m.ETag, m.Checksum = hex.EncodeToString(sum.Sum(nil)), verified()
	return m, nil
}

// condition returns the precondition in If-Match and If-None-Match, or nil.
func (t *tree) condition(match, noneMatch *string) access.Condition {
	if match == nil && noneMatch == nil {
		return nil
	}
	return func(a *fs.Attr) error {
		m, err := metadata{}, error(nil)
		if a.Ino != 0 {
			m, err = t.metadataOf(a)
		}
		if err != nil {
			return err
		}
		return backend.EvaluateObjectPutPreconditions(m.ETag, m.expand(match), noneMatch, a.Ino != 0)
	}
}

// publish makes a new file of m.Size bytes visible as an object. One transaction sets its content
// and its metadata, and creates missing directories.
func (t *tree) publish(h *vfs.Handle, p access.Path, m metadata, pre access.Condition) (fs.Attr, error) {
	put := m.put()
	put.If, put.Base = pre, 1
	done, err := t.PublishWith(t.life, h, p, put)
	if err == nil {
		t.markImplicit(done.Dirs)
	}
	return done.Attr, err
}

func (f *files) PutObject(ctx context.Context, in s3response.PutObjectInput) (s3response.PutObjectOutput, error) {
	none := s3response.PutObjectOutput{}
	isForm, err := checkForm(ctx)
	if err != nil {
		return none, err
	}
	t, p, err := f.object(ctx, *in.Bucket, *in.Key)
	if err != nil {
		return none, err
	}
	m := metadata{User: userMetadata(ctx, in.Metadata), headers: headersOf(in.ContentType, in.ContentEncoding,
		in.ContentDisposition, in.ContentLanguage, in.CacheControl, in.Expires)}
	pre, length := t.condition(in.IfMatch, in.IfNoneMatch), in.ContentLength
	if p.Dir {
		if length != nil && *length > 0 {
			return none, s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
		}
		_, err := t.putDirectory(p, m, pre)
		return s3response.PutObjectOutput{ETag: *quoted(emptyMD5)}, f.failed(err)
	}
	if isForm { // the length is an estimate, and the library notices if the end of a form is missing
		length = nil
	}
	h, err := t.newObject(p, pre) // an error should come before the client has sent the body
	if err != nil {
		return none, f.failed(err)
	}
	defer h.Release()
	got, err := f.receive(h, in.Body, length, checksums{
		in.ChecksumCRC32, in.ChecksumCRC32C, in.ChecksumCRC64NVME, in.ChecksumSHA1, in.ChecksumSHA256, in.ChecksumSHA512,
		in.ChecksumMD5, in.ChecksumXXHASH64, in.ChecksumXXHASH3, in.ChecksumXXHASH128,
	})
	if err != nil {
		return none, f.failed(err)
	}
	m.Size, m.ETag = got.Size, got.ETag
	_, err = t.publish(h, p, m, pre)
	return s3response.PutObjectOutput{ETag: *quoted(m.ETag), Size: in.ContentLength}, f.failed(err)
}

// read calls use with an object that the user may read, and again if that fails with ErrConflict.
// Each directory is an object without content, whose key ends in a slash.
func (f *files) read(ctx context.Context, bucket, key string, use func(*tree, *fs.Attr) error) error {
	t, p, err := f.object(ctx, bucket, key)
	if err != nil {
		return err
	}
	wait := retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for try := 1; ; try++ {
		x, err := t.Resolve(f.life, p, true)
		if errors.Is(err, fs.ErrNotDir) || err == nil && (!access.IsShown(&x.Attr) || x.Attr.IsDir() != p.Dir) {
			err = fs.ErrNotExist
		}
		if err != nil {
			return f.failed(err)
		}
		if err = t.May(f.life, &x.Attr, state.PermRead); err == nil {
			err = use(t, &x.Attr)
		}
		// A file that is gone now may have been replaced by a rename.
		if !errors.Is(err, fs.ErrConflict) && !errors.Is(err, fs.ErrNotExist) || try == tries {
			return f.failed(err)
		}
		// If this server has made the change, it shows the old Version until it has the leader's reply.
		_ = wait.Sleep(ctx)
	}
}

// GetObject implements backend.Backend. The client gets one Version of the file.
func (f *files) GetObject(ctx context.Context, in *s3.GetObjectInput) (out *s3.GetObjectOutput, err error) {
	err = f.read(ctx, *in.Bucket, *in.Key, func(t *tree, a *fs.Attr) (err error) {
		if a.IsDir() {
			out, _, err = t.describe(ctx, a, in)
			return err
		}
		s, err := t.FS.OpenReader(f.life, a.Ino)
		if err != nil {
			return err
		}
		body, version := &content{life: f.life, log: f.log, file: s}, s.Attr()
		if out, body.from, err = t.describe(ctx, &version, in); err != nil {
			s.Release()
			return err
		}
		body.to = body.from + uint64(*out.ContentLength)
		s.Until(body.to)
		// The first read finds the extents, and fails if the object has been replaced by then. Before
		// the reply has begun, the request can begin again.
		if _, err := s.Read(f.life, make([]byte, 1), body.from); err != nil {
			s.Release()
			return err
		}
		out.Body = body
		return nil
	})
	return out, err
}

// describe returns the reply for an object without its content, and where the content begins.
func (t *tree) describe(ctx context.Context, a *fs.Attr, in *s3.GetObjectInput) (*s3.GetObjectOutput, uint64, error) {
	m, err := t.currentMetadata(a)
	if err == nil {
		err = m.check(a, backend.PreConditions{IfMatch: in.IfMatch, IfNoneMatch: in.IfNoneMatch,
			IfModSince: in.IfModifiedSince, IfUnmodeSince: in.IfUnmodifiedSince})
	}
	if err != nil {
		return nil, 0, err
	}
	size, changed, accept, wanted := int64(m.Size), a.Ctime.Std(), "bytes", value(in.Range)
	if tag := extrasOf(ctx).ifRange; tag != "" && tag != *quoted(m.ETag) && tag != changed.UTC().Format(http.TimeFormat) {
		wanted = "" // the client has a part of another content
	}
	if n := in.PartNumber; n != nil && *n > 1 { // every object has one part, however it was uploaded
		return nil, 0, s3err.GetInvalidPartNumberRangeErr(1, *n)
	}
	from, length, partial, err := backend.ParseObjectRange(size, wanted)
	if err != nil {
		return nil, 0, err
	}
	out := &s3.GetObjectOutput{AcceptRanges: &accept, ContentLength: &length, LastModified: &changed,
		StorageClass: types.StorageClassStandard}
	if partial {
		out.ContentRange = optional(fmt.Sprintf("bytes %d-%d/%d", from, from+length-1, size))
	}
	m.fill(out)
	return out, uint64(from), nil
}

func (f *files) HeadObject(ctx context.Context, in *s3.HeadObjectInput) (*s3.HeadObjectOutput, error) {
	var out *s3.GetObjectOutput
	err := f.read(ctx, *in.Bucket, *in.Key, func(t *tree, a *fs.Attr) (err error) {
		out, _, err = t.describe(ctx, a, &s3.GetObjectInput{
			Range: in.Range, PartNumber: in.PartNumber, IfMatch: in.IfMatch, IfNoneMatch: in.IfNoneMatch,
			IfModifiedSince: in.IfModifiedSince, IfUnmodifiedSince: in.IfUnmodifiedSince,
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return &s3.HeadObjectOutput{
		AcceptRanges: out.AcceptRanges, ContentLength: out.ContentLength, ContentRange: out.ContentRange,
		LastModified: out.LastModified, ETag: out.ETag, Metadata: out.Metadata, StorageClass: out.StorageClass,
		ContentType: out.ContentType, ContentEncoding: out.ContentEncoding, ContentDisposition: out.ContentDisposition,
		ContentLanguage: out.ContentLanguage, CacheControl: out.CacheControl, ExpiresString: out.ExpiresString,
	}, nil
}

// content is the body of a reply. The library reads it after GetObject has returned.
type content struct {
	life     context.Context
	log      *slog.Logger
	file     *vfs.FileReader
	from, to uint64
}

func (c *content) Read(p []byte) (int, error) {
	if c.from >= c.to {
		return 0, io.EOF
	}
	n, err := c.file.Read(c.life, p[:min(uint64(len(p)), c.to-c.from)], c.from)
	if c.from += uint64(n); err != nil {
		c.log.Warn("an S3 download was cut off", "err", err)
	}
	return n, err
}

func (c *content) Close() error {
	c.file.Release()
	return nil
}

func (f *files) GetObjectAttributes(ctx context.Context,
	in *s3.GetObjectAttributesInput) (s3response.GetObjectAttributesResponse, error) {
	out, err := f.HeadObject(ctx, &s3.HeadObjectInput{Bucket: in.Bucket, Key: in.Key})
	if err != nil {
		return s3response.GetObjectAttributesResponse{}, err
	}
	return s3response.GetObjectAttributesResponse{ETag: backend.TrimEtag(out.ETag), ObjectSize: out.ContentLength,
		StorageClass: types.StorageClassStandard, LastModified: out.LastModified}, nil
}

func (*files) NormalizeObjectKey(_, key string) string {
	if clean := path.Clean(key); !strings.HasSuffix(key, "/") {
		return clean
	}
	return path.Clean(key) + "/"
}
