package s3server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
)

// bucket returns the files of the account, and the attributes of a bucket's directory.
func (f *files) bucket(ctx context.Context, name string) (*tree, fs.Attr, error) {
	t, err := f.tree(ctx)
	if err != nil {
		return nil, fs.Attr{}, err
	}
	if !isBucket(name) {
		return nil, fs.Attr{}, s3err.GetBucketErr(s3err.ErrNoSuchBucket, name)
	}
	x, err := t.Resolve(t.life, access.Path{Names: []string{name}}, true)
	if err == nil && !x.Attr.IsDir() { // including Ino 0
		return nil, fs.Attr{}, s3err.GetBucketErr(s3err.ErrNoSuchBucket, name)
	}
	return t, x.Attr, f.failed(err)
}

// isBucket reports whether a directory of this name is a bucket. Hidden ones are not.
func isBucket(name string) bool {
	return name != "" && name[0] != '.' && !strings.ContainsAny(name, "/\x00")
}

func (f *files) ListBuckets(ctx context.Context, in s3response.ListBucketsInput) (s3response.ListAllMyBucketsResult, error) {
	out := s3response.ListAllMyBucketsResult{Owner: s3response.CanonicalUser{ID: in.Owner, DisplayName: in.Owner},
		Prefix: in.Prefix}
	after, err := parseToken(in.ContinuationToken)
	if err != nil {
		return out, err
	}
	t, err := f.tree(ctx)
	if err != nil {
		return out, err
	}
	all, err := t.bucketsAfter(after, in.Prefix, cmp.Or(int(in.MaxBuckets), math.MaxInt))
	if err != nil {
		return out, f.failed(err)
	}
	for _, e := range all {
		if n := len(out.Buckets.Bucket); n > 0 && n == int(in.MaxBuckets) {
			out.ContinuationToken = escape(out.Buckets.Bucket[n-1].Name)
			break
		}
		out.Buckets.Bucket = append(out.Buckets.Bucket,
			s3response.ListAllMyBucketsEntry{Name: e.Name, CreationDate: e.Attr.Btime.Std()})
	}
	return out, nil
}

// bucketsAfter returns the buckets with a prefix for one page, by name. If there is another page, it
// returns more than limit.
func (t *tree) bucketsAfter(after, prefix string, limit int) (list []fs.Dirent, _ error) {
	root, err := t.Resolve(t.life, access.Path{}, true)
	if err != nil {
		return nil, err
	}
	add := func(e fs.Dirent) {
		if e.Attr.IsDir() && isBucket(e.Name) && strings.HasPrefix(e.Name, prefix) && e.Name > after {
			list = append(list, e)
		}
	}
	entries, last := t.SortedFiles(access.Path{}, &root.Attr), ""
	for from := max(after, prefix); len(list) <= limit; {
		e, err := entries.Next(t.life, from)
		if err != nil {
			return nil, err
		}
		if e == nil || !strings.HasPrefix(e.Name, prefix) {
			last = ""
			break
		}
		add(*e)
		from, last = e.SortKey()+"\x00", e.Name
	}
	// The bucket "a" belongs before "a-b", but its key "a/" comes later.
	for n := 1; n < len(last); n++ {
		if last[n] > '/' {
			continue
		}
		x, err := t.Resolve(t.life, pathTo(last[:n]), false)
		if err != nil {
			return nil, err
		}
		add(fs.Dirent{Name: last[:n], Attr: x.Attr})
	}
	slices.SortFunc(list, func(a, b fs.Dirent) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

func (f *files) HeadBucket(ctx context.Context, in *s3.HeadBucketInput) (*s3.HeadBucketOutput, error) {
	_, _, err := f.bucket(ctx, *in.Bucket)
	return &s3.HeadBucketOutput{}, err
}

// CreateBucket implements backend.Backend. It succeeds if the bucket exists, so a client may repeat it.
func (f *files) CreateBucket(ctx context.Context, in *s3.CreateBucketInput, _ []byte) error {
	t, err := f.tree(ctx)
	if err != nil {
		return err
	}
	if !isBucket(*in.Bucket) {
		return s3err.GetBucketErr(s3err.ErrInvalidBucketName, *in.Bucket)
	}
	if c := in.CreateBucketConfiguration; c != nil && len(c.Tags) > 0 {
		return notImplemented("Tags", "buckets have none")
	}
	if err := f.checkStyle(ctx, *in.Bucket); err != nil {
		return err
	}
	_, err = t.Mkdir(t.life, access.Path{Names: []string{*in.Bucket}}, nil)
	if errors.Is(err, fs.ErrExist) {
		if _, _, err = f.bucket(ctx, *in.Bucket); err != nil { // such as a file
			return s3err.GetBucketErr(s3err.ErrBucketAlreadyExists, *in.Bucket)
		}
	}
	return f.failed(err)
}

// DeleteBucket implements backend.Backend. Unfinished uploads do not keep a bucket.
func (f *files) DeleteBucket(ctx context.Context, name string) error {
	t, dir, err := f.bucket(ctx, name)
	if err != nil {
		return err
	}
	hasUploads := false
	err = t.Each(t.life, &dir, func(e fs.Dirent) error {
		if hasUploads = e.Name == uploadsDir; !hasUploads {
			return fs.ErrNotEmpty
		}
		return nil
	})
	// The bucket goes by rmdir, which fails if an object has appeared since. The first attempt also
	// shows that the user may remove it.
	if err == nil {
		err = t.Remove(t.life, pathTo(name), nil)
	}
	if errors.Is(err, fs.ErrNotEmpty) && hasUploads {
		if err = t.removeUploads(&dir); err == nil || errors.Is(err, fs.ErrNotExist) {
			err = t.Remove(t.life, pathTo(name), nil)
		}
	}
	if errors.Is(err, fs.ErrNotEmpty) {
		return s3err.GetBucketErr(s3err.ErrBucketNotEmpty, name)
	}
	return f.failed(err)
}

// GetBucketAcl implements backend.Backend. The library calls it before each request to a bucket,
// after it has verified signature and checksum. Each account owns the buckets that it sees.
func (f *files) GetBucketAcl(ctx context.Context, in *s3.GetBucketAclInput) ([]byte, error) {
	if _, _, err := f.bucket(ctx, *in.Bucket); err != nil {
		return nil, err
	}
	if err := replyUnset(ctx); err != nil {
		return nil, err
	}
	if c := extrasOf(ctx).deletion; c != nil {
		convertTimes(c)
	}
	return json.Marshal(auth.ACL{Owner: accountOf(ctx).Access})
}

// The settings that S3 has and that buckets here do not have.

func (*files) GetBucketVersioning(context.Context, string) (s3response.GetBucketVersioningOutput, error) {
	return s3response.GetBucketVersioningOutput{}, nil
}

func (*files) GetBucketPolicy(_ context.Context, name string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrNoSuchBucketPolicy, name)
}

func (*files) GetBucketCors(_ context.Context, name string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrNoSuchCORSConfiguration, name)
}

func (*files) GetBucketTagging(_ context.Context, name string) (map[string]string, error) {
	return nil, s3err.GetBucketErr(s3err.ErrBucketTaggingNotFound, name)
}

func (*files) GetObjectLockConfiguration(_ context.Context, name string) ([]byte, error) {
	return nil, s3err.GetBucketErr(s3err.ErrObjectLockConfigurationNotFound, name)
}

func (f *files) GetObjectTagging(ctx context.Context, bucket, key, _ string) (map[string]string, error) {
	return nil, f.read(ctx, bucket, key, func(*tree, *fs.Attr) error { return nil })
}

func (*files) GetBucketOwnershipControls(context.Context, string) (types.ObjectOwnership, error) {
	return types.ObjectOwnershipBucketOwnerEnforced, nil
}
