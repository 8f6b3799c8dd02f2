package s3server

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// part is a file in the directory of an upload, whose name has the number and the ETag.
type part struct {
	fs.Dirent
	number   int32
	tag      string
	uploaded fs.Time
	checksum checksum
	moved    *place // nil: the data is in the part's own file
}

// place is where the data of a part is since a request began to complete the upload.
type place struct {
	Name   string // of an assembly; see complete.go
	Ino    fs.Ino // of that file
	Offset uint64
}

// movedPrefix begins the name of a part whose data has moved. So a server of an earlier version
// does not take the hole for its content.
const movedPrefix = "moved-"

func partName(number int32, tag string) string { return fmt.Sprintf("%05d-%s", number, tag) }

// partFilesMax bounds the memory for the parts of an upload. A client adds a file whenever it sends a part
// with new content, and can add any through a mount.
const partFilesMax = 5 * partsMax

// entries lists the directory of an upload, unless that has more than limit entries.
func (u *upload) entries(limit int) (all []fs.Dirent, err error) {
	err = u.Each(u.life, &u.dir, func(e fs.Dirent) error {
		if len(all) == limit {
			return invalidRequest(fmt.Sprintf("The upload has more than %d parts, including replaced ones. Abort it", limit))
		}
		all = append(all, e)
		return nil
	})
	return all, err
}

// parts returns the parts of an upload, by number and age. A part that was uploaded twice may be in
// the list twice.
func (u *upload) parts() ([]part, error) {
	all, err := u.entries(partFilesMax)
	if err != nil {
		return nil, err
	}
	list := make([]part, 0, len(all))
	for _, e := range all {
		number, tag, _ := strings.Cut(strings.TrimPrefix(e.Name, movedPrefix), "-")
		n, err := strconv.ParseInt(number, 10, 32)
		if err != nil || e.Attr.Type != fs.TypeRegular {
			continue
		}
		p := part{Dirent: e, number: int32(n), tag: tag, uploaded: e.Attr.Mtime}
		text, err := u.FS.Getxattr(u.life, e.Attr.Ino, metadataXattr)
		if err != nil && !errors.Is(err, fs.ErrNoXattr) {
			return nil, err
		}
		var m metadata
		switch found := json.Unmarshal(text, &m) == nil; {
		case found && m.Moved != nil:
			p.moved, p.uploaded, p.checksum = m.Moved, m.Mtime, m.Checksum
		case strings.HasPrefix(e.Name, movedPrefix): // a copy without extended attributes has lost the place
			continue
		case found && m.Size == e.Attr.Size && m.Mtime == e.Attr.Mtime && m.Ctime == e.Attr.Ctime:
			p.checksum = m.Checksum
		}
		list = append(list, p)
	}
	slices.SortStableFunc(list, func(a, b part) int {
		return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.uploaded, b.uploaded))
	})
	return list, nil
}

// newPart creates a file without a name for a part. It counts for the quotas of the object's directory.
func (u *upload) newPart(bucket string) (*vfs.Handle, error) {
	if err := u.MayAdd(u.life, &u.dir); err != nil {
		return nil, err
	}
	p, err := pathOf(bucket, u.object.Key)
	if err != nil {
		return nil, err
	}
	return u.newObject(p, nil)
}

// announcePart reserves the length of a new part in the quotas.
func (u *upload) announcePart(h *vfs.Handle, bucket string, length int64) error {
	p, err := pathOf(bucket, u.object.Key)
	if err != nil {
		return err
	}
	return u.AnnouncePart(u.life, h, p, access.Put{Base: 1, Length: length})
}

func (u *upload) publishPart(h *vfs.Handle, number int32, m metadata) (fs.Attr, error) {
	done, err := u.inside.PublishWith(u.life, h, pathTo(partName(number, m.ETag)), m.put())
	return done.Attr, err
}

func (f *files) UploadPart(ctx context.Context, in *s3.UploadPartInput) (*s3.UploadPartOutput, error) {
	u, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return nil, err
	}
	h, err := u.newPart(*in.Bucket)
	if err != nil {
		return nil, f.failed(u.failed(err))
	}
	defer h.Release()
	if err := u.announcePart(h, *in.Bucket, aws.ToInt64(in.ContentLength)); err != nil {
		return nil, f.failed(u.failed(err))
	}
	store := u.tree.counted(f.into(h))
	m, err := receive(in.Body, in.ContentLength, checksumsIn(in), u.object.Checksum.Algorithm, store)
	if err == nil {
		_, err = u.publishPart(h, *in.PartNumber, m)
	}
	out := &s3.UploadPartOutput{ETag: quoted(m.ETag)}
	setChecksum(out, m.Checksum)
	return out, f.failed(u.failed(err))
}

// UploadPartCopy implements backend.Backend. Its ETag is no hash of the content, which is read only
// if the upload has checksums.
func (f *files) UploadPartCopy(ctx context.Context, in *s3.UploadPartCopyInput) (out s3response.CopyPartResult, err error) {
	u, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, err
	}
	h, err := u.newPart(*in.Bucket)
	if err != nil {
		return out, f.failed(u.failed(err))
	}
	defer h.Release()
	var m metadata
	err = f.copyFrom(ctx, *in.CopySource, backend.PreConditions{
		IfMatch: in.CopySourceIfMatch, IfNoneMatch: in.CopySourceIfNoneMatch,
		IfModSince: in.CopySourceIfModifiedSince, IfUnmodeSince: in.CopySourceIfUnmodifiedSince,
	}, func(src *fs.Attr, old metadata) error {
		from, n, err := copiedRange(int64(old.Size), value(in.CopySourceRange))
		if err == nil {
			err = u.announcePart(h, *in.Bucket, int64(min(n, src.Used)))
		}
		if err != nil {
			return err
		}
		sum := md5.Sum(fmt.Appendf(nil, "%s %d %d", access.ETag(src), from, n))
		m = metadata{Size: n, ETag: hex.EncodeToString(sum[:])}
		return u.AppendVersion(f.life, h, 0, src, from, n)
	})
	if algorithm := u.object.Checksum.Algorithm; err == nil && algorithm != "" {
		m.Checksum, err = u.checksumOf(h.Ino(), 0, m.Size, algorithm)
	}
	var a fs.Attr
	if err == nil {
		a, err = u.publishPart(h, *in.PartNumber, m)
	}
	out = s3response.CopyPartResult{ETag: quoted(m.ETag), LastModified: a.Mtime.Std()}
	setChecksum(&out, m.Checksum)
	return out, f.failed(u.failed(err))
}

// copiedRange parses x-amz-copy-source-range for an object of this size.
func copiedRange(size int64, header string) (from, length uint64, err error) {
	off, n, err := backend.ParseCopySourceRange(size, header)
	if err != nil {
		if _, _, malformed := backend.ParseCopySourceRange(fs.SizeMax, header); malformed == nil {
			err = s3err.GetInvalidRangeErr(header, size)
		}
	}
	return uint64(off), uint64(min(n, size-off)), err
}

func (f *files) ListParts(ctx context.Context, in *s3.ListPartsInput) (out s3response.ListPartsResult, err error) {
	u, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err != nil {
		return out, err
	}
	owner := ownerOf(ctx)
	out = s3response.ListPartsResult{
		Bucket: *in.Bucket, Key: *in.Key, UploadID: *in.UploadId, MaxParts: pageLimit(in.MaxParts),
		StorageClass: types.StorageClassStandard, Owner: owner, Initiator: s3response.Initiator(owner),
		ChecksumAlgorithm: u.object.Checksum.name(), ChecksumType: u.object.Checksum.kind(),
	}
	if out.PartNumberMarker, err = partMarker(in.PartNumberMarker); err != nil {
		return out, err
	}
	parts, err := u.parts()
	for i, p := range parts {
		if int(p.number) <= out.PartNumberMarker || i+1 < len(parts) && parts[i+1].number == p.number { // the newest counts
			continue
		}
		if len(out.Parts) == out.MaxParts {
			out.IsTruncated = out.MaxParts > 0 // see page.add
			break
		}
		listed := s3response.Part{PartNumber: int(p.number), ETag: *quoted(p.tag), Size: int64(p.Attr.Size),
			LastModified: p.uploaded.Std()}
		setChecksum(&listed, p.checksum)
		out.Parts, out.NextPartNumberMarker = append(out.Parts, listed), int(p.number)
	}
	return out, f.failed(u.failed(err))
}

// partMarker parses the number of the part after which a list begins.
func partMarker(text *string) (int, error) {
	n, err := strconv.ParseUint(cmp.Or(value(text), "0"), 10, 31)
	if err != nil {
		return 0, invalidArgument("The part number marker must be a number, at least 0")
	}
	return int(n), nil
}
