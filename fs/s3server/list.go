package s3server

import (
	"cmp"
	"context"
	"errors"
	iofs "io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/raftmeta/state"
)

func (f *files) ListObjectsV2(ctx context.Context, in *s3.ListObjectsV2Input) (s3response.ListObjectsV2Result, error) {
	after := max(value(in.StartAfter), value(in.ContinuationToken))
	found, err := f.walk(ctx, *in.Bucket, value(in.Prefix), value(in.Delimiter), after, in.MaxKeys)
	count := int32(len(found.Objects) + len(found.CommonPrefixes))
	return s3response.ListObjectsV2Result{
		Name: in.Bucket, Prefix: in.Prefix, Delimiter: in.Delimiter, StartAfter: optional(value(in.StartAfter)),
		ContinuationToken: in.ContinuationToken, NextContinuationToken: optional(found.NextMarker), MaxKeys: in.MaxKeys,
		KeyCount: &count, IsTruncated: &found.Truncated, Contents: found.Objects, CommonPrefixes: found.CommonPrefixes,
	}, err
}

func (f *files) ListObjects(ctx context.Context, in *s3.ListObjectsInput) (s3response.ListObjectsResult, error) {
	found, err := f.walk(ctx, *in.Bucket, value(in.Prefix), value(in.Delimiter), value(in.Marker), in.MaxKeys)
	return s3response.ListObjectsResult{
		Name: in.Bucket, Prefix: in.Prefix, Delimiter: in.Delimiter, Marker: optional(value(in.Marker)), MaxKeys: in.MaxKeys,
		NextMarker: optional(found.NextMarker), IsTruncated: &found.Truncated,
		Contents: found.Objects, CommonPrefixes: found.CommonPrefixes,
	}, err
}

// walk returns the objects whose keys begin with prefix and are behind marker.
func (f *files) walk(ctx context.Context, bucket, prefix, delimiter, marker string, limit *int32) (backend.WalkResults, error) {
	t, _, err := f.bucket(ctx, bucket)
	if err != nil {
		return backend.WalkResults{}, err
	}
	dir := &directory{t: t, bucket: bucket, prefix: prefix, delimiter: delimiter}
	found, err := backend.Walk(f.life, dir, prefix, delimiter, marker, *limit, dir.object, nil)
	return found, f.failed(cmp.Or(dir.err, err))
}

// directory shows a bucket as an io/fs.FS, which the library's Walk needs.
type directory struct {
	t                         *tree
	bucket, prefix, delimiter string
	err                       error // why a directory could not be listed; Walk ignores some errors
}

// entry is a file in a directory. It implements io/fs.DirEntry and FileInfo.
type entry struct {
	name string
	attr fs.Attr
}

func (e *entry) Name() string                 { return e.name }
func (e *entry) IsDir() bool                  { return e.attr.IsDir() }
func (e *entry) Size() int64                  { return int64(e.attr.Size) }
func (e *entry) ModTime() time.Time           { return e.attr.Mtime.Std() }
func (e *entry) Sys() any                     { return &e.attr }
func (e *entry) Info() (iofs.FileInfo, error) { return e, nil }
func (e *entry) Type() iofs.FileMode          { return e.Mode().Type() }
func (e *entry) Mode() iofs.FileMode {
	if e.IsDir() {
		return iofs.ModeDir
	}
	return 0
}

// resolve returns the directory with a name that Walk uses. Its only error that says that there is
// none is io/fs.ErrNotExist.
func (d *directory) resolve(name string) (p access.Path, a fs.Attr, err error) {
	p = access.Path{Names: []string{d.bucket}}
	if name != "." {
		if p, err = pathOf(d.bucket, name+"/"); err != nil { // no key begins with it
			return p, a, iofs.ErrNotExist
		}
	}
	x, err := d.t.Resolve(d.t.life, p, true)
	if err == nil && !x.Attr.IsDir() || access.LeadsNowhere(err) {
		err = iofs.ErrNotExist
	}
	return p, x.Attr, err
}

// Open implements io/fs.FS. Walk does not need it.
func (d *directory) Open(string) (iofs.File, error) { return nil, fs.ErrNotSupported }

func (d *directory) Stat(name string) (iofs.FileInfo, error) {
	_, a, err := d.resolve(name)
	return &entry{path.Base(name), a}, err
}

// ReadDir implements io/fs.ReadDirFS. A directory that the account may not read fails the listing:
// clients delete their copies of the keys that a listing lacks.
func (d *directory) ReadDir(name string) ([]iofs.DirEntry, error) {
	if !d.matters(name) {
		return nil, nil
	}
	p, dir, err := d.resolve(name)
	var all []fs.Dirent
	if err == nil {
		all, err = d.t.ListFiles(d.t.life, p, &dir)
	}
	if errors.Is(err, iofs.ErrNotExist) || errors.Is(err, fs.ErrNotExist) {
		return nil, iofs.ErrNotExist
	}
	if err != nil {
		d.err = err
		return nil, err
	}
	slices.SortFunc(all, func(a, b fs.Dirent) int { return cmp.Compare(a.Name, b.Name) })
	list := make([]iofs.DirEntry, 0, len(all))
	for _, e := range all {
		if name != "." || e.Name != uploadsDir {
			list = append(list, &entry{e.Name, e.Attr})
		}
	}
	return list, nil
}

// matters reports whether the entries of a directory can be part of the listing. Walk also asks for
// the directory of the marker.
func (d *directory) matters(name string) bool {
	rest, below := strings.CutPrefix(name+"/", d.prefix)
	return name == "." || strings.HasPrefix(d.prefix, name+"/") ||
		below && (d.delimiter == "" || !strings.Contains(rest, d.delimiter))
}

// object returns what a listing says about a file. Of the directories, it shows those that are
// empty or were put as objects.
func (d *directory) object(key string, e iofs.DirEntry) (s3response.Object, error) {
	info, err := e.Info()
	if err != nil {
		return s3response.Object{}, err
	}
	a := info.Sys().(*fs.Attr)
	m, shown, err := d.describe(a)
	if errors.Is(err, fs.ErrNotExist) && !a.IsDir() { // a rename may have replaced it, so the key may exist
		m, shown, err = metadata{Size: a.Size, ETag: versionTag(a)}, true, nil
	}
	if err == nil && !shown || errors.Is(err, fs.ErrNotExist) {
		err = backend.ErrSkipObj
	}
	size, changed := int64(m.Size), a.Ctime.Std()
	return s3response.Object{Key: &key, ETag: quoted(m.ETag), Size: &size, LastModified: &changed,
		StorageClass: types.ObjectStorageClassStandard}, err
}

func (d *directory) describe(a *fs.Attr) (m metadata, shown bool, err error) {
	if m, err = d.t.metadataOf(a); err != nil {
		return m, false, err
	}
	switch {
	case a.IsDir() && !m.stored:
		shown, err = d.t.IsEmpty(d.t.life, a.Ino)
		return m, shown, err
	case !a.IsDir() && m.stored:
		// A hash of the content is only for those who may read it.
		if err = d.t.May(d.t.life, a, state.PermRead); errors.Is(err, fs.ErrAccess) {
			m.ETag, err = versionTag(a), nil
		}
	}
	return m, true, err
}
