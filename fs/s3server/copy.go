package s3server

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// copyFrom checks the preconditions of the object that a request copies, and calls use with it. If
// the object changes meanwhile, it begins again.
func (f *files) copyFrom(ctx context.Context, name string, pre backend.PreConditions, use func(*fs.Attr, metadata) error) error {
	bucket, key, version, err := backend.ParseCopySource(name)
	if err == nil {
		err = checkVersion(version)
	}
	if err != nil {
		return err
	}
	if owner := extrasOf(ctx).sourceOwner; owner != "" && owner != accountOf(ctx).Access {
		return fs.ErrAccess
	}
	return f.read(ctx, bucket, key, func(t *tree, src *fs.Attr) error {
		m, err := t.currentMetadata(src)
		if err == nil {
			err = m.check(src, pre)
		}
		if isNotModified(err) { // only a read can get 304
			err = s3err.GetAPIError(s3err.ErrPreconditionFailed)
		}
		if err != nil {
			return err
		}
		return use(src, m)
	})
}

// CopyObject implements backend.Backend. The copy shares the data of the original.
func (f *files) CopyObject(ctx context.Context, in s3response.CopyObjectInput) (out s3response.CopyObjectOutput, err error) {
	t, p, err := f.object(ctx, *in.Bucket, *in.Key)
	if err != nil {
		return out, err
	}
	x, algorithm := extrasOf(ctx), hashType(in.ChecksumAlgorithm)
	if bucket, key, _, err := backend.ParseCopySource(*in.CopySource); err == nil && bucket == *in.Bucket && key == *in.Key &&
		in.MetadataDirective != types.MetadataDirectiveReplace && algorithm == "" && in.StorageClass == "" {
		return out, s3err.GetAPIError(s3err.ErrInvalidCopyDest) // it would change nothing
	}
	pre := t.condition(x.ifMatch, x.ifNoneMatch)
	put := access.Put{If: pre, Base: 1}
	var h *vfs.Handle
	if !p.Dir { // first, so that the original has little time to change while it is copied
		if h, err = t.newContent(p, &put); err != nil {
			return out, f.failed(err)
		}
		defer h.Release()
	}
	var m metadata
	err = f.copyFrom(ctx, *in.CopySource, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch,
		IfModSince: in.CopySourceIfModifiedSince, IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	}, func(src *fs.Attr, old metadata) error {
		m = metadata{Size: old.Size, ETag: old.ETag, Checksum: old.Checksum, Parts: old.Parts,
			User: old.User, headers: old.headers}
		switch {
		case p.Dir && (src.IsDir() || m.Size == 0):
			m.Content = old.Content
			return nil
		case p.Dir:
			return s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
		case src.IsDir():
			_, err := access.Receive(f.life, h, bytes.NewReader(old.Content))
			return err
		}
		return t.AppendVersion(f.life, h, 0, src, 0, src.Size)
	})
	if err == nil && algorithm != "" && (algorithm != m.Checksum.Algorithm || m.Checksum.Composite) {
		err = t.renewChecksum(&m, h, algorithm)
	}
	if err != nil {
		return out, f.failed(err)
	}
	if in.MetadataDirective == types.MetadataDirectiveReplace {
		m.User = userMetadata(ctx, in.Metadata)
		m.headers = headersOf(in.ContentType, in.ContentEncoding, in.ContentDisposition,
			in.ContentLanguage, in.CacheControl, in.Expires)
	}
	m.fitParts()
	var a fs.Attr
	if p.Dir {
		m.ETag, m.Parts = fmt.Sprintf("%x", md5.Sum(m.Content)), nil
		a, err = t.putDirectory(p, m, pre)
	} else {
		a, err = t.publish(h, p, m, put)
	}
	result := &s3response.CopyObjectResult{ETag: quoted(m.ETag), LastModified: new(a.Ctime.Std()),
		ChecksumType: m.Checksum.kind()}
	setChecksum(result, m.Checksum)
	return s3response.CopyObjectOutput{CopyObjectResult: result}, f.failed(err)
}

// renewChecksum gives a copy a checksum of its whole content. h is nil for a directory.
func (t *tree) renewChecksum(m *metadata, h *vfs.Handle, algorithm utils.HashType) (err error) {
	if m.Parts != nil {
		m.Parts = &partList{Sizes: m.Parts.Sizes}
	}
	if h != nil {
		m.Checksum, err = t.checksumOf(h.Ino(), 0, m.Size, algorithm)
		return err
	}
	got, err := receive(bytes.NewReader(m.Content), nil, nil, algorithm, m.Content.receive)
	m.Checksum = got.Checksum
	return err
}
