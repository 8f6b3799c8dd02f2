package s3server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// To complete an upload, the server moves the data of each part into one file, the assembly, and
// publishes that. A copy would count twice in quotas. Each move is a transaction that also records
// the new place in the part's file, so the upload stays whole if the request fails. The next request
// goes on with the same assembly if it names the same parts, and else moves the data once more.

// CompleteMultipartUpload implements backend.Backend. A client may repeat it if it got no reply.
func (f *files) CompleteMultipartUpload(ctx context.Context,
	in *s3.CompleteMultipartUploadInput) (out s3response.CompleteMultipartUploadResult, _ string, err error) {
	tag, err := backend.ComputeMultipartETagFromPartETags(in.MultipartUpload.Parts)
	if err != nil {
		return out, "", err
	}
	tag = strings.Trim(tag, `"`)
	defer keepClientWaiting(ctx, silenceMax)()
	defer f.completions.begin(*in.UploadId)()
	var m metadata
	err = f.failed(repeating(ctx, func() error {
		u, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
		if err != nil {
			return err
		}
		m, err = u.complete(in, tag)
		if err == nil || errors.Is(err, errPublished) {
			if err := u.end(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				f.log.Warn("cannot remove the parts of a completed upload; they are removed after a week", "err", err)
			}
		}
		if errors.Is(err, errPublished) {
			return s3err.GetNoSuchUploadErr(u.id)
		}
		return err
	}))
	if err != nil {
		var done bool
		if m, done = f.completedBefore(ctx, in, tag); !done {
			return out, "", err
		}
	}
	out = s3response.CompleteMultipartUploadResult{Bucket: in.Bucket, Key: in.Key, ETag: quoted(tag)}
	if setChecksum(&out, m.Checksum) {
		out.ChecksumType = new(m.Checksum.kind())
	}
	return out, "", nil
}

// completions lets the requests that complete one upload take turns. A repeated request and the first
// would break each other's guards until both fail.
type completions struct {
	running sync.Map // by the id of the upload, a channel that is closed at the end
}

func (c *completions) begin(id string) (end func()) {
	id, ended := strings.Clone(id), make(chan struct{})
	for {
		other, busy := c.running.LoadOrStore(id, ended)
		if !busy {
			return func() { c.running.Delete(id); close(ended) }
		}
		<-other.(chan struct{})
	}
}

// completedBefore reports whether an upload is gone because another request has made it the object.
func (f *files) completedBefore(ctx context.Context, in *s3.CompleteMultipartUploadInput, tag string) (m metadata, done bool) {
	u, err := f.upload(ctx, *in.Bucket, *in.Key, *in.UploadId)
	if err == nil {
		if _, err = u.chosenParts(in); !errors.Is(err, errPublished) && !errors.Is(err, fs.ErrNotExist) {
			if _, err := u.in.open(u.id); err == nil {
				return m, false
			}
		}
	}
	err = f.read(ctx, *in.Bucket, *in.Key, func(t *tree, a *fs.Attr) (err error) {
		m, err = t.currentMetadata(a)
		return err
	})
	return m, err == nil && m.ETag == tag
}

// errPublished says that the assembly of an upload is gone, so it has become the object.
var errPublished = errors.New("the upload was completed")

var errOvertaken = fmt.Errorf("another request completes the upload: %w", fs.ErrConflict)

// complete makes one object, with the ETag tag, of the parts. ErrConflict, ErrNotExist: another
// request has changed the upload meanwhile.
func (u *upload) complete(in *s3.CompleteMultipartUploadInput, tag string) (m metadata, err error) {
	p, err := pathOf(*in.Bucket, *in.Key)
	if err != nil {
		return m, err
	}
	// This comes before the parts are listed. Each later step needs the Version that the one before
	// has left, so nobody has taken away data that the list shows in the assembly.
	assembly, err := u.file(u.assemblyName(in))
	if err != nil {
		return m, err
	}
	parts, err := u.chosenParts(in)
	if err != nil {
		return m, err
	}
	m = metadata{ETag: tag, User: u.object.User, headers: u.object.headers}
	for i := range parts {
		m.Size += parts[i].Attr.Size
	}
	if in.MpuObjectSize != nil && uint64(*in.MpuObjectSize) != m.Size {
		return m, s3err.GetIncorrectMpObjectSizeErr(int64(m.Size), *in.MpuObjectSize)
	}
	if m.Checksum, err = u.verify(in, parts); err != nil {
		return m, err
	}
	m.setParts(parts)
	pre := u.condition(u.object.IfMatch, u.object.IfNoneMatch).And(u.condition(in.IfMatch, in.IfNoneMatch))
	if assembly.Attr.Ino == 0 {
		assembly.Attr, err = u.newAssembly(assembly.Name, p, pre)
	} else {
		_, err = u.CheckPutWith(u.life, p, access.Put{If: pre, Base: 1})
	}
	for i, offset := 0, uint64(0); i < len(parts) && err == nil; i++ {
		assembly.Attr, err = u.move(&parts[i], assembly, offset)
		offset += parts[i].Attr.Size
	}
	if err != nil {
		return m, err
	}
	if assembly.Attr.Size != m.Size {
		// If this request has moved nothing, no guard has shown that its view of the assembly is old.
		now, err := u.FS.Getattr(u.life, assembly.Attr.Ino)
		if err == nil && now.Version != assembly.Attr.Version {
			err = errOvertaken
		}
		return m, cmp.Or(err, invalidRequest("Somebody has changed the files of the upload. Abort it, and begin again"))
	}
	put := m.put()
	put.If, put.Base = pre, 1
	done, err := u.PublishFrom(u.life, &u.dir, assembly, p, put)
	if err == nil {
		u.markImplicit(done.Dirs)
	}
	return m, err
}

// assemblyName returns the same name for all requests of a user that name the same parts.
func (u *upload) assemblyName(in *s3.CompleteMultipartUploadInput) string {
	h := sha256.New()
	for _, p := range in.MultipartUpload.Parts {
		fmt.Fprintf(h, "%d %q ", *p.PartNumber, strings.Trim(*p.ETag, `"`))
	}
	return fmt.Sprintf("assembly-%d-%x", u.User.UID, h.Sum(nil)[:16])
}

// file returns a file of the upload, with Ino 0 if it is missing. The user must own it, because the
// user can move any file into the directory.
func (u *upload) file(name string) (fs.Dirent, error) {
	x, err := u.inside.Resolve(u.life, pathTo(name), false)
	if err == nil && x.Exists() && (x.Attr.Type != fs.TypeRegular || !u.owns(&x.Attr)) {
		err = fs.ErrAccess
	}
	return fs.Dirent{Name: name, Attr: x.Attr}, err
}

// newAssembly creates an empty file in the upload that inherits from the directory of the object.
func (u *upload) newAssembly(name string, p access.Path, pre access.Condition) (fs.Attr, error) {
	h, err := u.newObject(p, pre)
	if err != nil {
		return fs.Attr{}, err
	}
	defer h.Release()
	a, _, err := u.inside.Publish(u.life, h, pathTo(name), func(old *fs.Attr) error {
		if old.Ino != 0 {
			return errOvertaken
		}
		return nil
	})
	return a, err
}

// chosenParts returns the parts with which a request completes an upload.
func (u *upload) chosenParts(in *s3.CompleteMultipartUploadInput) (chosen []part, err error) {
	all, err := u.parts()
	if err != nil {
		return nil, err
	}
	newest := map[string]part{}
	for _, p := range all {
		if _, _, err := u.dataOf(&p); err != nil && p.moved != nil {
			return nil, err
		}
		newest[partName(p.number, p.tag)] = p
	}
	wanted := in.MultipartUpload.Parts
	for i, w := range wanted[1:] {
		if *w.PartNumber <= *wanted[i].PartNumber {
			return nil, s3err.GetAPIError(s3err.ErrInvalidPartOrder)
		}
	}
	for i, w := range wanted {
		p, found := newest[partName(*w.PartNumber, strings.Trim(*w.ETag, `"`))]
		switch {
		case !found:
			return nil, s3err.GetInvalidPartErr(u.id, *w.PartNumber, *w.ETag)
		case i < len(wanted)-1 && p.Attr.Size < backend.MinPartSize:
			return nil, s3err.GetEntityTooSmallErr(int64(p.Attr.Size), backend.MinPartSize)
		case !u.owns(&p.Attr): // see upload.file
			return nil, fs.ErrAccess
		}
		chosen = append(chosen, p)
	}
	return chosen, nil
}

// dataOf returns the file that has the data of a part, and where that begins.
func (u *upload) dataOf(p *part) (fs.Attr, uint64, error) {
	if p.moved == nil {
		return p.Attr, 0, nil
	}
	if !strings.HasPrefix(p.moved.Name, "assembly-") || strings.ContainsAny(p.moved.Name, "/\x00") {
		return fs.Attr{}, 0, fs.ErrAccess // the server has not written this attribute
	}
	e, err := u.file(p.moved.Name)
	if e.Attr.Ino == 0 || e.Attr.Ino != p.moved.Ino {
		err = cmp.Or(err, errPublished)
	}
	return e.Attr, p.moved.Offset, err
}

// move moves the data of a part into the assembly, unless it is there. It returns the attributes of
// the assembly.
func (u *upload) move(p *part, assembly fs.Dirent, offset uint64) (fs.Attr, error) {
	to := place{Name: assembly.Name, Ino: assembly.Attr.Ino, Offset: offset}
	if p.moved != nil && *p.moved == to {
		return assembly.Attr, nil
	}
	src, from, err := u.dataOf(p)
	if err != nil {
		return fs.Attr{}, err
	}
	text := metadata{Mtime: p.uploaded, Checksum: p.checksum, Moved: &to}.encode()
	return u.FS.MoveRange(u.life, vfs.Move{
		Src: vfs.Guard{Ino: src.Ino, Version: src.Version}, SrcOff: from, Len: p.Attr.Size,
		Dst: vfs.Guard{Ino: to.Ino, Version: assembly.Attr.Version}, DstOff: offset,
		Record: vfs.Entry{Parent: u.dir.Ino, Name: p.Name, Attr: p.Attr}, NewName: movedPrefix + partName(p.number, p.tag),
		Metadata: vfs.Metadata{Xattrs: func(fs.Time) []vfs.Xattr { return []vfs.Xattr{{Name: metadataXattr, Value: text}} }},
	})
}
