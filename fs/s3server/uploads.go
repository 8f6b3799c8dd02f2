package s3server

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// upload is a multipart upload: a directory in uploadsDir, with the metadata of the future object
// and a file for each part. So an upload can go on with another server, or after a restart.
type upload struct {
	*tree
	id     string
	in     *uploads
	dir    fs.Attr
	inside *access.Tree // the user's tree below dir
	object metadata
}

// upload returns an unfinished upload of the account's user.
func (f *files) upload(ctx context.Context, bucket, key, id string) (*upload, error) {
	t, dir, err := f.bucket(ctx, bucket)
	if err != nil {
		return nil, err
	}
	var u *upload
	all, err := t.uploadsOf(&dir)
	if err == nil {
		u, err = all.open(id)
	}
	if err == nil && u.object.Key != key || errors.Is(err, fs.ErrNotExist) {
		return nil, s3err.GetNoSuchUploadErr(id)
	}
	return u, f.failed(err)
}

// open returns an upload. ErrNotExist: there is none. ErrAccess: it is another user's.
func (all *uploads) open(id string) (*upload, error) {
	if !isUploadID(id) {
		return nil, fs.ErrNotExist
	}
	t := all.t
	x, err := all.keeper.Resolve(t.life, pathTo(id), false)
	switch {
	case err != nil:
		return nil, err
	case !x.Attr.IsDir(): // including Ino 0
		return nil, fs.ErrNotExist
	case !t.owns(&x.Attr):
		// The owner of uploadsDir could put another directory in the place of an upload, and so
		// read its next parts. Only the owner can open a real upload to others.
		return nil, fs.ErrAccess
	}
	u := &upload{tree: t, id: id, in: all, dir: x.Attr, inside: t.Below(x.Attr.Ino)}
	text, err := t.Xattr(t.life, &u.dir, metadataXattr)
	if err == nil && (json.Unmarshal(text, &u.object) != nil || u.object.Key == "") {
		err = fs.ErrNotExist
	}
	return u, err
}

func (f *files) CreateMultipartUpload(ctx context.Context,
	in s3response.CreateMultipartUploadInput) (s3response.InitiateMultipartUploadResult, error) {
	out := s3response.InitiateMultipartUploadResult{Bucket: *in.Bucket, Key: *in.Key, UploadId: newUploadID()}
	t, bucket, err := f.bucket(ctx, *in.Bucket)
	if err != nil {
		return out, err
	}
	p, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return out, err
	}
	if p.Dir {
		return out, s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
	}
	x := extrasOf(ctx)
	if _, err := t.CheckPutWith(f.life, p, access.Put{If: t.condition(x.ifMatch, x.ifNoneMatch), Base: 1}); err != nil {
		return out, f.failed(err)
	}
	all, err := f.prepareUploads(t, &bucket)
	if err == nil {
		err = all.removeOld(*in.Bucket)
	}
	if err != nil {
		return out, f.failed(err)
	}
	object := metadata{
		Key: *in.Key, IfMatch: x.ifMatch, IfNoneMatch: x.ifNoneMatch, User: userMetadata(ctx, in.Metadata),
		Checksum: checksum{Algorithm: hashType(in.ChecksumAlgorithm), Composite: in.ChecksumType == types.ChecksumTypeComposite},
		headers: headersOf(in.ContentType, in.ContentEncoding, in.ContentDisposition,
			in.ContentLanguage, in.CacheControl, in.Expires),
	}
	return out, f.failed(all.create(out.UploadId, object))
}

// create begins an upload.
func (all *uploads) create(id string, object metadata) error {
	text := object.encode()
	entry := indexName(storedKey(text), id)
	if err := all.addIndexEntry(entry); err != nil {
		return err
	}
	// The object's directory may admit fewer users than the bucket, so nobody else may read the
	// parts.
	_, err := all.keeper.MkdirWith(all.t.life, pathTo(id), nil, 0o700, vfs.Metadata{
		Xattrs: func(fs.Time) []vfs.Xattr {
			return []vfs.Xattr{{Name: metadataXattr, Value: text}, {Name: fs.XattrUploadParts}}
		},
	})
	if err != nil && !errors.Is(err, fs.ErrUnavailable) { // else the upload may exist
		all.removeIndexEntry(entry)
	}
	return err
}

// storedKey returns the key in the metadataXattr of an upload.
func storedKey(text []byte) string {
	var m metadata
	_ = json.Unmarshal(text, &m) // an invalid text has no key
	return m.Key
}

// end ends the upload, and removes its parts.
func (u *upload) end() error {
	if err := u.MayAdd(u.life, &u.dir); err != nil {
		return err
	}
	err := u.in.remove(u.id, &u.dir)
	if errors.Is(err, access.ErrLeftover) {
		u.log.Warn("cannot remove the parts of an upload that has ended; they are removed after a week", "err", err)
		return nil
	}
	return err
}

// failed returns err, or NoSuchUpload if err says that the upload has ended meanwhile.
func (u *upload) failed(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		if _, gone := u.in.open(u.id); errors.Is(gone, fs.ErrNotExist) {
			return s3err.GetNoSuchUploadErr(u.id)
		}
	}
	return err
}

func (f *files) AbortMultipartUpload(ctx context.Context, in *s3.AbortMultipartUploadInput) error {
	u, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return err
	}
	if at := in.IfMatchInitiatedTime; at != nil && at.Unix() != u.dir.Btime.Std().Unix() {
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatchInitiatedTime)
	}
	return f.failed(u.failed(u.end()))
}

// ListMultipartUploads implements backend.Backend. The order is by key and id, so the next page
// does not need the upload that the marker names: clients abort uploads while they list them.
func (f *files) ListMultipartUploads(ctx context.Context,
	in *s3.ListMultipartUploadsInput) (out s3response.ListMultipartUploadsResult, err error) {
	p := newPage(in.Prefix, in.Delimiter, value(in.KeyMarker), in.MaxUploads)
	afterID := value(in.UploadIdMarker)
	all, err := f.uploadsIn(ctx, *in.Bucket, &p, afterID)
	if err != nil {
		return out, err
	}
	code, owner := extrasOf(ctx).encoding, ownerOf(ctx)
	out = s3response.ListMultipartUploadsResult{
		Bucket: *in.Bucket, Prefix: code.key(p.prefix), Delimiter: code.key(p.delimiter), KeyMarker: code.key(p.marker),
		UploadIDMarker: afterID, MaxUploads: p.limit, EncodingType: string(code),
	}
	lastID := ""
	for _, u := range all {
		key := u.object.Key
		switch common := p.commonPrefix(key); {
		case common != "":
			if p.addPrefix(common) {
				lastID = ""
			}
		case p.add(key):
			lastID = u.id
			out.Uploads = append(out.Uploads, s3response.Upload{
				Key: code.key(key), UploadID: u.id, Initiated: u.dir.Btime.Std(), StorageClass: types.StorageClassStandard,
				Owner: owner, Initiator: s3response.Initiator(owner),
				ChecksumAlgorithm: u.object.Checksum.name(), ChecksumType: u.object.Checksum.kind(),
			})
		}
	}
	for _, common := range p.prefixes {
		out.CommonPrefixes = append(out.CommonPrefixes, s3response.CommonPrefix{Prefix: code.key(common)})
	}
	if out.IsTruncated = p.truncated; p.truncated {
		out.NextKeyMarker, out.NextUploadIDMarker = code.key(p.last), lastID
	}
	return out, nil
}

// uploadsIn returns the user's unfinished uploads for a page, and one more, by key and id. One upload stands
// for all with the same common prefix.
func (f *files) uploadsIn(ctx context.Context, bucket string, p *page, afterID string) ([]*upload, error) {
	t, dir, err := f.bucket(ctx, bucket)
	if err != nil {
		return nil, err
	}
	all, err := t.uploadsOf(&dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, f.failed(err)
	}
	list, err := all.forPage(p, afterID)
	return list, f.failed(err)
}

// mayBeIn reports whether an upload has the prefix of a page, and comes after its markers.
func (u *upload) mayBeIn(p *page, afterID string) bool {
	key := u.object.Key
	if common := p.commonPrefix(key); common != "" {
		return common > p.marker
	}
	return strings.HasPrefix(key, p.prefix) && (key > p.marker || key == p.marker && afterID != "" && u.id > afterID)
}
