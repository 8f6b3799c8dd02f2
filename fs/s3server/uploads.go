package s3server

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/google/uuid"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// A multipart upload is a directory in uploadsDir, with the metadata of the future object. Each part
// is a file in it, whose name has the number and the ETag. In the end, one new file shares the data
// of all parts. So an upload can go on with another server, or after a restart.

// uploadLife is how long an upload is kept after its last part, unless it is completed.
const uploadLife = 7 * 24 * time.Hour

func uploadPath(bucket, id string) access.Path {
	return access.Path{Names: []string{bucket, uploadsDir, id}}
}

func partName(number int32, tag string) string { return fmt.Sprintf("%05d-%s", number, tag) }

// upload returns the directory of an upload and the metadata of its object.
func (f *files) upload(ctx context.Context, bucket, key, id string) (*tree, fs.Attr, metadata, error) {
	t, _, err := f.bucket(ctx, bucket)
	if err != nil {
		return nil, fs.Attr{}, metadata{}, err
	}
	missing := s3err.GetNoSuchUploadErr(id)
	if parsed, err := uuid.Parse(id); err != nil || parsed.String() != id {
		return nil, fs.Attr{}, metadata{}, missing
	}
	x, err := t.Resolve(f.life, uploadPath(bucket, id), false)
	if err == nil && !x.Attr.IsDir() { // including Ino 0
		err = fs.ErrNotExist
	}
	// The owner of uploadsDir could put a directory of his own in the place of an upload, and so read
	// its next parts. Only the owner can open a real upload to others.
	if err == nil && !t.User.Root && x.Attr.UID != t.User.UID {
		err = fs.ErrAccess
	}
	m := metadata{}
	if err == nil {
		m, err = t.uploadMetadata(&x.Attr)
	}
	if err == nil && m.Key != key || errors.Is(err, fs.ErrNotExist) {
		return nil, fs.Attr{}, metadata{}, missing
	}
	return t, x.Attr, m, f.failed(err)
}

// uploadMetadata returns the metadata of an upload. ErrNotExist: the directory is none.
func (t *tree) uploadMetadata(dir *fs.Attr) (m metadata, err error) {
	text, err := t.Xattr(t.life, dir, metadataXattr)
	if err == nil && (json.Unmarshal(text, &m) != nil || m.Key == "") {
		err = fs.ErrNotExist
	}
	return m, err
}

func (f *files) CreateMultipartUpload(ctx context.Context,
	in s3response.CreateMultipartUploadInput) (s3response.InitiateMultipartUploadResult, error) {
	out := s3response.InitiateMultipartUploadResult{Bucket: *in.Bucket, Key: *in.Key, UploadId: uuid.NewString()}
	t, p, err := f.object(ctx, *in.Bucket, *in.Key)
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
	if err := f.prepareUploads(t, *in.Bucket); err != nil {
		return out, f.failed(err)
	}
	text := metadata{
		Key: *in.Key, IfMatch: x.ifMatch, IfNoneMatch: x.ifNoneMatch, User: userMetadata(ctx, in.Metadata),
		headers: headersOf(in.ContentType, in.ContentEncoding, in.ContentDisposition,
			in.ContentLanguage, in.CacheControl, in.Expires),
	}.encode()
	// The object's directory may admit fewer users than the bucket, so nobody else may read the
	// parts.
	_, err = t.MkdirWith(f.life, uploadPath(*in.Bucket, out.UploadId), nil, 0o700, vfs.Metadata{
		Xattrs: func(fs.Time) []vfs.Xattr { return []vfs.Xattr{{Name: metadataXattr, Value: text}} },
	})
	return out, f.failed(err)
}

// prepareUploads creates the uploadsDir of a bucket, or removes the old uploads in it.
func (f *files) prepareUploads(t *tree, bucket string) error {
	p := access.Path{Names: []string{bucket, uploadsDir}}
	f.making.Lock()
	// Other accounts of the bucket may have other users.
	_, err := t.MkdirWith(f.life, p, nil, access.DirMode,
		vfs.Metadata{Attr: fs.Setattr{Set: fs.SetMode, Mode: 0o777 | fs.ModeSticky}})
	f.making.Unlock()
	if errors.Is(err, fs.ErrExist) {
		return t.removeOldUploads(p)
	}
	return err
}

// removeOldUploads removes the uploads of a bucket that nobody has continued for uploadLife.
func (t *tree) removeOldUploads(p access.Path) error {
	x, err := t.Resolve(t.life, p, false)
	if err != nil || !x.Exists() {
		return err
	}
	uploads, err := t.List(t.life, &x.Attr)
	if err != nil {
		return err
	}
	for _, e := range uploads {
		if time.Since(e.Attr.Mtime.Std()) <= uploadLife {
			continue
		}
		if err := t.RemoveAll(t.life, p.Join(e.Name), nil); err != nil {
			t.log.Warn("cannot remove an old multipart upload", "bucket", p.Names[0], "upload", e.Name, "err", err)
		} else {
			t.log.Info("removed a multipart upload that nobody has continued for a week", "bucket", p.Names[0], "upload", e.Name)
		}
	}
	return nil
}

// removeUpload ends an upload at once, and then removes its parts.
func (t *tree) removeUpload(bucket, id string) error {
	err := t.Delete(t.life, uploadPath(bucket, id), nil)
	if errors.Is(err, access.ErrLeftover) {
		t.log.Warn("cannot remove the parts of an upload that has ended; they are removed after a week", "err", err)
		return nil
	}
	return err
}

func (f *files) UploadPart(ctx context.Context, in *s3.UploadPartInput) (*s3.UploadPartOutput, error) {
	t, dir, _, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return nil, err
	}
	h, err := t.newPart(&dir)
	if err != nil {
		return nil, f.failed(err)
	}
	defer h.Release()
	m, err := f.receive(h, in.Body, in.ContentLength, checksums{
		in.ChecksumCRC32, in.ChecksumCRC32C, in.ChecksumCRC64NVME, in.ChecksumSHA1, in.ChecksumSHA256, in.ChecksumSHA512,
		in.ChecksumMD5, in.ChecksumXXHASH64, in.ChecksumXXHASH3, in.ChecksumXXHASH128,
	})
	if err == nil {
		_, err = t.PublishWith(f.life, h, uploadPath(*in.Bucket, *in.UploadId).Join(partName(*in.PartNumber, m.ETag)), m.put())
	}
	return &s3.UploadPartOutput{ETag: quoted(m.ETag)}, f.failed(err)
}

// newPart creates a file without a name for a part of an upload.
func (t *tree) newPart(dir *fs.Attr) (*vfs.Handle, error) {
	if err := t.MayAdd(t.life, dir); err != nil {
		return nil, err
	}
	return t.NewFile(t.life, dir.Ino)
}

// UploadPartCopy implements backend.Backend. Its ETag is no hash of the content, because nobody reads
// it.
func (f *files) UploadPartCopy(ctx context.Context, in *s3.UploadPartCopyInput) (out s3response.CopyPartResult, err error) {
	t, dir, _, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, err
	}
	h, err := t.newPart(&dir)
	if err != nil {
		return out, f.failed(err)
	}
	defer h.Release()
	var tag string
	err = f.copyFrom(ctx, *in.CopySource, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch,
		IfModSince: in.CopySourceIfModifiedSince, IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	}, func(src *fs.Attr, _ metadata) error {
		from, n, err := backend.ParseCopySourceRange(int64(src.Size), value(in.CopySourceRange))
		if err != nil {
			return err
		}
		n = min(n, int64(src.Size)-from)
		sum := md5.Sum(fmt.Appendf(nil, "%s %d %d", access.ETag(src), from, n))
		tag = hex.EncodeToString(sum[:])
		return t.AppendVersion(f.life, h, 0, src, uint64(from), uint64(n))
	})
	if err == nil {
		_, _, err = t.Publish(f.life, h, uploadPath(*in.Bucket, *in.UploadId).Join(partName(*in.PartNumber, tag)), nil)
	}
	return s3response.CopyPartResult{ETag: quoted(tag), LastModified: time.Now()}, f.failed(err)
}

// CompleteMultipartUpload implements backend.Backend. A client may repeat it if it got no reply.
func (f *files) CompleteMultipartUpload(ctx context.Context,
	in *s3.CompleteMultipartUploadInput) (s3response.CompleteMultipartUploadResult, string, error) {
	tag, err := backend.ComputeMultipartETagFromPartETags(in.MultipartUpload.Parts)
	if err != nil {
		return s3response.CompleteMultipartUploadResult{}, "", err
	}
	if err = f.complete(ctx, in, strings.Trim(tag, `"`)); err != nil && !f.isCompleted(ctx, in, tag) {
		return s3response.CompleteMultipartUploadResult{}, "", err
	}
	return s3response.CompleteMultipartUploadResult{Bucket: in.Bucket, Key: in.Key, ETag: &tag}, "", nil
}

// isCompleted reports whether an upload is gone because it was completed before.
func (f *files) isCompleted(ctx context.Context, in *s3.CompleteMultipartUploadInput, tag string) bool {
	if _, _, _, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId); err == nil {
		return false
	}
	now, err := f.HeadObject(ctx, &s3.HeadObjectInput{Bucket: in.Bucket, Key: in.Key})
	return err == nil && *now.ETag == tag
}

// complete makes one object, with the ETag tag, of the parts.
func (f *files) complete(ctx context.Context, in *s3.CompleteMultipartUploadInput, tag string) error {
	t, dir, m, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return err
	}
	p, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return err
	}
	parts, err := t.chosenParts(&dir, in)
	if err == nil {
		err = t.verifyParts(in, parts)
	}
	if err != nil {
		return f.failed(err)
	}
	pre := t.condition(m.IfMatch, m.IfNoneMatch).And(t.condition(in.IfMatch, in.IfNoneMatch))
	h, err := t.newObject(p, pre)
	if err != nil {
		return f.failed(err)
	}
	defer h.Release()
	m = metadata{ETag: tag, User: m.User, headers: m.headers}
	for i := range parts {
		a := &parts[i].attr
		if err := t.AppendVersion(f.life, h, m.Size, a, 0, a.Size); err != nil {
			return f.failed(err)
		}
		m.Size += a.Size
	}
	if in.MpuObjectSize != nil && uint64(*in.MpuObjectSize) != m.Size {
		return s3err.GetIncorrectMpObjectSizeErr(int64(m.Size), *in.MpuObjectSize)
	}
	if _, err := t.publish(h, p, m, pre); err != nil {
		return f.failed(err)
	}
	if err := t.removeUpload(*in.Bucket, *in.UploadId); err != nil {
		f.log.Warn("cannot remove the parts of a completed upload; they are removed after a week", "err", err)
	}
	return nil
}

// chosenParts returns the parts with which a request completes an upload. The user must be allowed
// to read them: he may have moved any file into the directory.
func (t *tree) chosenParts(dir *fs.Attr, in *s3.CompleteMultipartUploadInput) (chosen []part, err error) {
	all, err := t.parts(dir)
	if err != nil {
		return nil, err
	}
	wanted := in.MultipartUpload.Parts
	for i, w := range wanted {
		if i > 0 && *w.PartNumber <= *wanted[i-1].PartNumber {
			return nil, s3err.GetAPIError(s3err.ErrInvalidPartOrder)
		}
		at := slices.IndexFunc(all, func(p part) bool { return p.number == *w.PartNumber && p.tag == strings.Trim(*w.ETag, `"`) })
		if at < 0 {
			return nil, s3err.GetInvalidPartErr(*in.UploadId, *w.PartNumber, *w.ETag)
		}
		if length := all[at].attr.Size; i < len(wanted)-1 && length < backend.MinPartSize {
			return nil, s3err.GetEntityTooSmallErr(int64(length), backend.MinPartSize)
		}
		if err := t.May(t.life, &all[at].attr, state.PermRead); err != nil {
			return nil, err
		}
		chosen = append(chosen, all[at])
	}
	return chosen, nil
}

func (f *files) AbortMultipartUpload(ctx context.Context, in *s3.AbortMultipartUploadInput) error {
	t, dir, _, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return err
	}
	if at := in.IfMatchInitiatedTime; at != nil && at.Unix() != dir.Btime.Std().Unix() {
		return s3err.GetPreconditionFailedErr(s3err.ConditionIfMatchInitiatedTime)
	}
	return f.failed(t.removeUpload(*in.Bucket, *in.UploadId))
}

type part struct {
	number int32
	tag    string
	attr   fs.Attr
}

// parts returns the parts of an upload, by number and age. A part that was uploaded twice with
// different contents is in the list twice.
func (t *tree) parts(dir *fs.Attr) ([]part, error) {
	all, err := t.List(t.life, dir)
	if err != nil {
		return nil, err
	}
	list := make([]part, 0, len(all))
	for _, e := range all {
		number, tag, _ := strings.Cut(e.Name, "-")
		if n, err := strconv.ParseInt(number, 10, 32); err == nil && e.Attr.Type == fs.TypeRegular {
			list = append(list, part{int32(n), tag, e.Attr})
		}
	}
	slices.SortStableFunc(list, func(a, b part) int { return int(a.number - b.number) })
	return list, nil
}

func (f *files) ListParts(ctx context.Context, in *s3.ListPartsInput) (s3response.ListPartsResult, error) {
	out := s3response.ListPartsResult{Bucket: *in.Bucket, Key: *in.Key, UploadID: *in.UploadId,
		StorageClass: types.StorageClassStandard}
	t, dir, _, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, err
	}
	if s := value(in.PartNumberMarker); s != "" {
		if out.PartNumberMarker, err = strconv.Atoi(s); err != nil {
			return out, s3err.GetAPIError(s3err.ErrInvalidRequest)
		}
	}
	if in.MaxParts != nil {
		out.MaxParts = int(*in.MaxParts)
	}
	parts, err := t.parts(&dir)
	for i, p := range parts {
		if int(p.number) <= out.PartNumberMarker || i+1 < len(parts) && parts[i+1].number == p.number { // the newest counts
			continue
		}
		if out.IsTruncated = len(out.Parts) == out.MaxParts; out.IsTruncated {
			break
		}
		out.NextPartNumberMarker = int(p.number)
		out.Parts = append(out.Parts, s3response.Part{PartNumber: int(p.number), ETag: *quoted(p.tag),
			Size: int64(p.attr.Size), LastModified: p.attr.Mtime.Std()})
	}
	return out, f.failed(err)
}

func (f *files) ListMultipartUploads(ctx context.Context,
	in *s3.ListMultipartUploadsInput) (s3response.ListMultipartUploadsResult, error) {
	out := s3response.ListMultipartUploadsResult{
		Bucket: *in.Bucket, Prefix: value(in.Prefix), Delimiter: value(in.Delimiter), KeyMarker: value(in.KeyMarker),
		UploadIDMarker: value(in.UploadIdMarker), MaxUploads: 1000,
	}
	if in.MaxUploads != nil {
		out.MaxUploads = min(int(*in.MaxUploads), out.MaxUploads)
	}
	t, _, err := f.bucket(ctx, *in.Bucket)
	if err != nil {
		return out, err
	}
	x, err := t.Resolve(f.life, access.Path{Names: []string{*in.Bucket, uploadsDir}}, false)
	if err != nil || !x.Exists() {
		return out, f.failed(err)
	}
	all, err := t.List(f.life, &x.Attr)
	if err != nil {
		return out, f.failed(err)
	}
	var uploads []s3response.Upload
	for _, e := range all {
		m, err := t.uploadMetadata(&e.Attr)
		// it has ended, or is another user's
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) || uuid.Validate(e.Name) != nil {
			continue
		}
		if err != nil {
			return out, f.failed(err)
		}
		if strings.HasPrefix(m.Key, out.Prefix) && m.Key > out.KeyMarker {
			uploads = append(uploads, s3response.Upload{Key: m.Key, UploadID: e.Name, Initiated: e.Attr.Btime.Std(),
				StorageClass: types.StorageClassStandard})
		}
	}
	slices.SortStableFunc(uploads, func(a, b s3response.Upload) int { return strings.Compare(a.Key, b.Key) }) // and by age
	page, err := backend.ListMultipartUploads(uploads, out.Prefix, out.Delimiter, out.KeyMarker,
		out.UploadIDMarker, out.MaxUploads)
	if err != nil {
		return out, err
	}
	out.Uploads, out.CommonPrefixes, out.IsTruncated = page.Uploads, page.CommonPrefixes, page.IsTruncated
	out.NextKeyMarker, out.NextUploadIDMarker = page.NextKeyMarker, page.NextUploadIDMarker
	return out, nil
}
