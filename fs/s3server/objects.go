package s3server

import (
	"bytes"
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

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/load"
	"dfs/fs/retry"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// newObject checks that an object can be put, and creates a file without a name for it. The file
// gets its group and its ACL as any new file in the object's directory does.
func (t *tree) newObject(p access.Path, pre access.Condition) (*vfs.Handle, error) {
	return t.newObjectBy(p, pre, func(dir fs.Ino) (*vfs.Handle, error) { return t.NewFile(t.life, dir) })
}

// newContent is newObject for the whole content of an object; see access.Tree.NewUpload.
func (t *tree) newContent(p access.Path, put *access.Put) (*vfs.Handle, error) {
	return t.newObjectBy(p, put.If, func(dir fs.Ino) (*vfs.Handle, error) {
		return t.NewUpload(t.life, dir, access.FileMode, p, put)
	})
}

func (t *tree) newObjectBy(p access.Path, pre access.Condition,
	create func(dir fs.Ino) (*vfs.Handle, error)) (*vfs.Handle, error) {
	for try := 1; ; try++ {
		dir, err := t.CheckPutWith(t.life, p, access.Put{If: pre, Base: 1})
		if err != nil {
			return nil, err
		}
		// The directory is removed if its last object is deleted just now.
		if h, err := create(dir); !errors.Is(err, fs.ErrNotExist) || try == tries {
			return h, err
		}
	}
}

// tries bounds how often a request begins again because others change its object or directory.
const tries = 32

// repeating calls try again while it fails because somebody has changed or removed a file that it
// uses.
func repeating(ctx context.Context, try func() error) error {
	wait := retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for n := 1; ; n++ {
		if err := try(); !errors.Is(err, fs.ErrConflict) && !errors.Is(err, fs.ErrNotExist) || n == tries {
			return err
		}
		// If this server has made the change, it shows the old Version until it has the leader's reply.
		_ = wait.Sleep(ctx)
	}
}

// receive passes a body to store, and returns its size and hashes; see verified. length is what the
// client has announced, or nil: the library does not report that a connection has ended before that.
func receive(body io.Reader, length *int64, given []checksum, wanted utils.HashType,
	store func(io.Reader) (uint64, error)) (m metadata, err error) {
	body, stored, err := verified(body, given, wanted)
	if err != nil {
		return m, err
	}
	sum := md5.New() // what clients expect as the ETag; it protects nothing
	if m.Size, err = store(io.TeeReader(body, sum)); err != nil {
		return m, err
	}
	if length != nil && int64(m.Size) != *length {
		return m, fmt.Errorf("%w: %d of %d bytes", access.ErrBody, m.Size, *length)
	}
	m.ETag, m.Checksum = hex.EncodeToString(sum.Sum(nil)), stored()
	return m, nil
}

// counted returns a store for receive that counts the body, and reads it no faster than limits allow.
func (t *tree) counted(store func(io.Reader) (uint64, error)) func(io.Reader) (uint64, error) {
	return func(body io.Reader) (uint64, error) { return store(t.load.Upload(t.life, body)) }
}

// into returns a store for receive that writes to a new file.
func (f *files) into(h *vfs.Handle) func(io.Reader) (uint64, error) {
	return func(body io.Reader) (uint64, error) { return access.Receive(f.life, h, body) }
}

// condition returns the precondition in If-Match and If-None-Match, or nil.
func (t *tree) condition(match, noneMatch *string) access.Condition {
	if match == nil && noneMatch == nil {
		return nil
	}
	return func(a *fs.Attr) error {
		if a.Ino == 0 {
			if match != nil {
				return s3err.GetAPIError(s3err.ErrNoSuchKey)
			}
			return nil
		}
		m, err := t.metadataOf(a)
		switch {
		case err != nil:
			return err
		case match != nil && *m.expand(match) != m.ETag:
			return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatch)
		case noneMatch != nil && *m.expand(noneMatch) == m.ETag:
			return s3err.GetPreconditionFailedErr(s3err.ConditionIfNoneMatch)
		}
		return nil
	}
}

// publish makes a new file of m.Size bytes visible as an object. One transaction sets its content
// and its metadata, and creates missing directories.
func (t *tree) publish(h *vfs.Handle, p access.Path, m metadata, put access.Put) (fs.Attr, error) {
	stored := m.put()
	put.Mtime, put.Xattrs = stored.Mtime, stored.Xattrs
	done, err := t.PublishWith(t.life, h, p, put)
	if err == nil {
		t.markImplicit(done.Dirs)
	}
	return done.Attr, err
}

func (f *files) PutObject(ctx context.Context, in s3response.PutObjectInput) (s3response.PutObjectOutput, error) {
	none := s3response.PutObjectOutput{}
	if err := checkForm(ctx); err != nil {
		return none, err
	}
	t, p, err := f.object(ctx, *in.Bucket, *in.Key)
	if err != nil {
		return none, err
	}
	pre, length := t.condition(in.IfMatch, in.IfNoneMatch), in.ContentLength
	var h *vfs.Handle
	var marker markerContent
	store, put := marker.receive, access.Put{If: pre, Base: 1, Length: aws.ToInt64(length)}
	if !p.Dir {
		if h, err = t.newContent(p, &put); err != nil { // an error should come before the client has sent the body
			return none, f.failed(err)
		}
		defer h.Release()
		store = f.into(h)
	}
	m, err := receive(in.Body, length, checksumsIn(&in), "", t.counted(store))
	if err != nil {
		return none, f.failed(err)
	}
	m.User, m.Content = userMetadata(ctx, in.Metadata), marker
	m.headers = headersOf(in.ContentType, in.ContentEncoding, in.ContentDisposition,
		in.ContentLanguage, in.CacheControl, in.Expires)
	if p.Dir {
		_, err = t.putDirectory(p, m, pre)
	} else {
		_, err = t.publish(h, p, m, put)
	}
	if err != nil {
		return none, f.failed(err)
	}
	out := s3response.PutObjectOutput{ETag: *quoted(m.ETag), Size: new(int64(m.Size)), ChecksumType: m.Checksum.kind()}
	setChecksum(&out, m.Checksum)
	return out, nil
}

// read calls use with an object that the user may read, and again if the object is replaced
// meanwhile. Each directory is an object, whose key ends in a slash.
func (f *files) read(ctx context.Context, bucket, key string, use func(*tree, *fs.Attr) error) error {
	t, p, err := f.object(ctx, bucket, key)
	if err != nil {
		return err
	}
	return f.failed(repeating(ctx, func() error {
		x, err := t.Resolve(f.life, p, true)
		if errors.Is(err, fs.ErrNotDir) || err == nil && (!access.IsShown(&x.Attr) || x.Attr.IsDir() != p.Dir) {
			err = fs.ErrNotExist
		}
		if errors.Is(err, fs.ErrNotExist) {
			setHeader(ctx, "x-amz-delete-marker", "false") // no earlier version is hidden
		}
		if err != nil {
			return f.failed(err) // final; but a file that is gone after this may have been replaced by a rename
		}
		if err := t.May(f.life, &x.Attr, state.PermRead); err != nil {
			return err
		}
		return use(t, &x.Attr)
	}))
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
		body, version := &content{life: f.life, log: f.log, load: t.load, file: s}, s.Attr()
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
		out.Body, body.end = body, t.load.KeepOpen()
		return nil
	})
	return out, err
}

// describe returns the reply for an object without its content, and where the content begins.
func (t *tree) describe(ctx context.Context, a *fs.Attr, in *s3.GetObjectInput) (*s3.GetObjectOutput, uint64, error) {
	m, err := t.currentMetadata(a)
	if err != nil {
		return nil, 0, err
	}
	changed := a.Ctime.Std()
	err = m.check(a, backend.PreConditions{IfMatch: in.IfMatch, IfNoneMatch: in.IfNoneMatch,
		IfModSince: in.IfModifiedSince, IfUnmodeSince: in.IfUnmodifiedSince})
	if isNotModified(err) {
		setHeader(ctx, "ETag", *quoted(m.ETag))
		setHeader(ctx, "Last-Modified", changed.UTC().Format(http.TimeFormat))
	}
	if err != nil {
		return nil, 0, err
	}
	wanted := value(in.Range)
	if tag := extrasOf(ctx).ifRange; tag != "" && tag != *quoted(m.ETag) && tag != changed.UTC().Format(http.TimeFormat) {
		wanted = "" // the client has a part of another content
	}
	from, length, partial, err := backend.ParseObjectRange(int64(m.Size), wanted)
	if err != nil {
		return nil, 0, err
	}
	out := &s3.GetObjectOutput{AcceptRanges: new("bytes"), ContentLength: &length, LastModified: &changed,
		StorageClass: types.StorageClassStandard}
	sum := m.Checksum // clients compare it with the bytes that they get
	if in.PartNumber != nil {
		var p objectPart
		if p, out.PartsCount, err = m.part(*in.PartNumber); err != nil {
			return nil, 0, err
		}
		from, length, partial, sum = int64(p.from), int64(p.size), p.size > 0, p.checksum
	} else if uint64(length) != m.Size {
		sum = checksum{}
	}
	if partial {
		out.ContentRange = optional(fmt.Sprintf("bytes %d-%d/%d", from, from+length-1, m.Size))
	}
	if in.ChecksumMode == types.ChecksumModeEnabled && setChecksum(out, sum) {
		out.ChecksumType = sum.kind()
	}
	if a.IsDir() {
		out.Body = io.NopCloser(bytes.NewReader(m.Content[from : from+length]))
	}
	m.fill(out)
	return out, uint64(from), nil
}

func isNotModified(err error) bool {
	reply, ok := errors.AsType[s3err.S3Error](err)
	return ok && reply.StatusCode() == http.StatusNotModified
}

func (f *files) HeadObject(ctx context.Context, in *s3.HeadObjectInput) (*s3.HeadObjectOutput, error) {
	var out *s3.GetObjectOutput
	err := f.read(ctx, *in.Bucket, *in.Key, func(t *tree, a *fs.Attr) (err error) {
		out, _, err = t.describe(ctx, a, &s3.GetObjectInput{
			Range: in.Range, PartNumber: in.PartNumber, IfMatch: in.IfMatch, IfNoneMatch: in.IfNoneMatch,
			IfModifiedSince: in.IfModifiedSince, IfUnmodifiedSince: in.IfUnmodifiedSince, ChecksumMode: in.ChecksumMode,
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	head := &s3.HeadObjectOutput{
		AcceptRanges: out.AcceptRanges, ContentLength: out.ContentLength, ContentRange: out.ContentRange,
		LastModified: out.LastModified, ETag: out.ETag, Metadata: out.Metadata, StorageClass: out.StorageClass,
		ContentType: out.ContentType, ContentEncoding: out.ContentEncoding, ContentDisposition: out.ContentDisposition,
		ContentLanguage: out.ContentLanguage, CacheControl: out.CacheControl, ExpiresString: out.ExpiresString,
		PartsCount: out.PartsCount, ChecksumType: out.ChecksumType,
	}
	for _, sum := range checksumsIn(out) {
		setChecksum(head, sum)
	}
	return head, nil
}

// content is the body of a reply. The library reads it after GetObject has returned.
type content struct {
	life     context.Context
	log      *slog.Logger
	load     *load.Request
	file     *vfs.FileReader
	from, to uint64
	end      func() // of load
}

func (c *content) Read(p []byte) (int, error) {
	if c.from >= c.to {
		return 0, io.EOF
	}
	n, err := c.file.Read(c.life, p[:min(uint64(len(p)), c.to-c.from)], c.from)
	if err == nil {
		err = c.load.Pass(c.life, load.Use{Read: uint64(n)})
	}
	if c.from += uint64(n); err != nil {
		c.log.Warn("an S3 download was cut off", "err", err)
	}
	return n, err
}

func (c *content) Close() error {
	c.end()
	c.file.Release()
	return nil
}

func (*files) NormalizeObjectKey(_, key string) string {
	if clean := path.Clean(key); !strings.HasSuffix(key, "/") {
		return clean
	}
	return path.Clean(key) + "/"
}
