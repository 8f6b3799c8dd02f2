package s3server

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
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
	x := extrasOf(ctx)
	pre := t.condition(x.ifMatch, x.ifNoneMatch)
	var h *vfs.Handle
	if !p.Dir { // first, so that the original has little time to change while it is copied
		if h, err = t.newObject(p, pre); err != nil {
			return out, f.failed(err)
		}
		defer h.Release()
	}
	var m metadata
	err = f.copyFrom(ctx, *in.CopySource, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch,
		IfModSince: in.CopySourceIfModifiedSince, IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	}, func(src *fs.Attr, old metadata) error {
		m = metadata{Size: old.Size, ETag: old.ETag, User: old.User, headers: old.headers}
		switch {
		case !p.Dir:
			return t.AppendVersion(f.life, h, 0, src, 0, src.Size)
		case m.Size > 0:
			return s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
		}
		return nil
	})
	if err != nil {
		return out, f.failed(err)
	}
	if in.MetadataDirective == types.MetadataDirectiveReplace {
		m.User = userMetadata(ctx, in.Metadata)
		m.headers = headersOf(in.ContentType, in.ContentEncoding, in.ContentDisposition,
			in.ContentLanguage, in.CacheControl, in.Expires)
	}
	var a fs.Attr
	if p.Dir {
		m.ETag = emptyMD5
		a, err = t.putDirectory(p, m, pre)
	} else {
		a, err = t.publish(h, p, m, pre)
	}
	changed := a.Ctime.Std()
	return s3response.CopyObjectOutput{CopyObjectResult: &s3response.CopyObjectResult{ETag: quoted(m.ETag),
		LastModified: &changed}}, f.failed(err)
}
