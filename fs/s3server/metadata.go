package s3server

import (
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/versity/versitygw/backend"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// metadataXattr is the extended attribute with what S3 knows of an object and a file does not have,
// as JSON.
const metadataXattr = "user.s3"

// metadata is the value of metadataXattr. That of a file belongs to the content that had this size
// and modification time. If a mount or another protocol has written to the file since, it is
// ignored. A program can set the modification time back, but not the ctime. So the hashes count
// only while that is the same, too.
type metadata struct {
	Size  uint64
	Mtime fs.Time
	Ctime fs.Time `json:",omitempty"` // 0: written by a version that does not record it
	ETag  string  // as clients expect it: a hash of the content, without quotes
	headers
	User map[string]string `json:",omitempty"` // x-amz-meta-…, in lower case

	Checksum checksum  `json:",omitzero"`
	Parts    *partList `json:",omitempty"` // only of an object that was uploaded in parts
	Moved    *place    `json:",omitempty"` // only of a part
	// Only of a directory; see directories.go.
	Content  markerContent `json:",omitempty"`
	Implicit string        `json:",omitempty"` // it is no object
	// Only of an unfinished upload.
	Key                  string  `json:",omitempty"`
	IfMatch, IfNoneMatch *string `json:",omitempty"`

	stored bool // ETag comes from the attribute
}

func (m metadata) encode() []byte {
	text, _ := json.Marshal(m) // strings and numbers cannot fail
	return text
}

type headers struct {
	ContentType        string `json:",omitempty"`
	ContentEncoding    string `json:",omitempty"`
	ContentDisposition string `json:",omitempty"`
	ContentLanguage    string `json:",omitempty"`
	CacheControl       string `json:",omitempty"`
	Expires            string `json:",omitempty"`
}

func headersOf(typ, encoding, disposition, language, cache, expires *string) headers {
	// aws-chunked says how the request was sent, and is no encoding of the object.
	codings := slices.DeleteFunc(strings.Split(value(encoding), ","), func(name string) bool {
		return strings.EqualFold(strings.TrimSpace(name), "aws-chunked")
	})
	kept := strings.TrimSpace(strings.Join(codings, ","))
	return headers{value(typ), kept, value(disposition), value(language), value(cache), value(expires)}
}

func value(p *string) string {
	if p == nil {
		return ""
	}
	return *p
}

// optional returns nil for an empty header.
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// mtimeKey is where rclone and s3fs store the modification time of the original, in seconds.
const mtimeKey = "mtime"

// metadataOf returns the metadata of a file or directory. A file that was not written by S3 has the
// ETag that REST and WebDAV have, too.
func (t *tree) metadataOf(a *fs.Attr) (metadata, error) {
	text, err := t.Files().Getxattr(t.life, a.Ino, metadataXattr)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return metadata{}, err
	}
	var m metadata
	found := err == nil && json.Unmarshal(text, &m) == nil && m.ETag != ""
	switch {
	case a.IsDir():
		m.Size, m.ETag, m.Parts = uint64(len(m.Content)), fmt.Sprintf("%x", md5.Sum(m.Content)), nil
		m.ContentType, m.stored = backend.DirContentType, found
	case !found || m.Size != a.Size || m.Mtime != a.Mtime:
		m = metadata{
			Size: a.Size, Ctime: m.Ctime, ETag: versionTag(a),
			User: map[string]string{mtimeKey: fmt.Sprintf("%d.%09d", a.Mtime/1e9, a.Mtime%1e9)},
		}
	case m.Ctime != 0 && m.Ctime != a.Ctime:
		m.ETag, m.Checksum, m.Parts = versionTag(a), checksum{}, nil
	default:
		m.stored = true
	}
	return m, nil
}

func versionTag(a *fs.Attr) string { return strings.Trim(access.ETag(a), `"`) }

// currentMetadata is metadataOf that fails with errReplaced if the attribute belongs to an object
// that has replaced the one with these attributes. Otherwise a reply would have the metadata of
// neither.
func (t *tree) currentMetadata(a *fs.Attr) (metadata, error) {
	if a.Nlink == 0 { // the rename has changed its ctime
		return metadata{}, errReplaced
	}
	m, err := t.metadataOf(a)
	if err != nil || m.stored || m.Ctime == 0 {
		return m, err
	}
	now, err := t.Files().Getattr(t.life, a.Ino)
	if err == nil && now.Version != a.Version && (m.Ctime > a.Ctime || m.Ctime == now.Ctime) {
		err = errReplaced
	}
	return m, err
}

var errReplaced = fmt.Errorf("the object was replaced while it was read: %w", fs.ErrConflict)

// userMetadata adds to x-amz-meta-… from the headers those from the query.
func userMetadata(ctx context.Context, fromHeaders map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, extrasOf(ctx).user)
	maps.Copy(all, fromHeaders)
	return all
}

// expand returns an If-Match with the ETag of an existing object in the place of "*".
func (m *metadata) expand(match *string) *string {
	if value(match) == "*" {
		return &m.ETag
	}
	return match
}

// check evaluates the preconditions for reading an object.
func (m *metadata) check(a *fs.Attr, pre backend.PreConditions) error {
	if pre.IfUnmodeSince != nil { // clients know the time of a change only to the second
		end := pre.IfUnmodeSince.Truncate(time.Second).Add(time.Second)
		pre.IfUnmodeSince = &end
	}
	return backend.EvaluatePreconditions(m.ETag, a.Ctime.Std(), pre)
}

// put returns how a file of m.Size bytes is published with this metadata.
func (m metadata) put() access.Put {
	original, _ := m.original()
	return access.Put{Mtime: original, Xattrs: func(mtime, ctime fs.Time) []vfs.Xattr {
		m.Mtime, m.Ctime = mtime, ctime
		return []vfs.Xattr{{Name: metadataXattr, Value: m.encode()}}
	}}
}

// original returns the modification time of the original, if the client has sent it.
func (m *metadata) original() (time.Time, bool) {
	seconds, err := strconv.ParseFloat(m.User[mtimeKey], 64)
	if err != nil || seconds < 0 || seconds > 1<<32 {
		return time.Time{}, false
	}
	whole, part, _ := strings.Cut(m.User[mtimeKey], ".") // a float64 has no nanoseconds
	s, err := strconv.ParseInt(whole, 10, 64)
	ns, bad := strconv.ParseInt((part + "000000000")[:9], 10, 64)
	if err != nil || bad != nil {
		return time.Time{}, false
	}
	return time.Unix(s, ns), true
}

// fill sets the headers of a reply.
func (m *metadata) fill(out *s3.GetObjectOutput) {
	out.ContentType, out.ContentEncoding = optional(m.ContentType), optional(m.ContentEncoding)
	out.ContentDisposition, out.ContentLanguage = optional(m.ContentDisposition), optional(m.ContentLanguage)
	out.CacheControl, out.ExpiresString = optional(m.CacheControl), optional(m.Expires)
	out.Metadata, out.ETag = m.User, quoted(m.ETag)
}

func quoted(tag string) *string { return new(`"` + tag + `"`) }
