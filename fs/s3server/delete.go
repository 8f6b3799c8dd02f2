package s3server

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
	"dfs/fs/access"
)

// DeleteObject implements backend.Backend. Removing an object that does not exist is no error.
func (f *files) DeleteObject(ctx context.Context, in *s3.DeleteObjectInput) (*s3.DeleteObjectOutput, error) {
	out := &s3.DeleteObjectOutput{}
	if err := checkVersion(value(in.VersionId)); err != nil {
		return nil, err
	}
	t, p, err := f.object(ctx, *in.Bucket, value(in.Key))
	if err != nil {
		return nil, err
	}
	x, err := t.Resolve(t.life, p, false)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) || err == nil && (!x.Exists() || x.Attr.IsDir() != p.Dir) {
		return out, nil
	}
	if err == nil {
		err = t.Remove(t.life, p, t.deleteCondition(in))
	}
	emptied := p.Names[:len(p.Names)-1]
	if errors.Is(err, fs.ErrNotEmpty) {
		emptied, err = p.Names, t.makeImplicit(&x.Attr) // its last entry may go at the same time
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, f.failed(err)
	}
	t.removeImplicit(emptied)
	return out, nil
}

// deleteCondition returns the preconditions for deleting an object, or nil.
func (t *tree) deleteCondition(in *s3.DeleteObjectInput) access.Condition {
	if in.IfMatch == nil && in.IfMatchLastModifiedTime == nil && in.IfMatchSize == nil {
		return nil
	}
	return func(a *fs.Attr) error {
		if a.Ino == 0 {
			return fs.ErrNotExist
		}
		m, err := t.metadataOf(a)
		if err != nil {
			return err
		}
		return backend.EvaluateObjectDeletePreconditions(m.ETag, a.Ctime.Std(), int64(m.Size), backend.ObjectDeletePreconditions{
			IfMatch: m.expand(in.IfMatch), IfMatchLastModTime: in.IfMatchLastModifiedTime, IfMatchSize: in.IfMatchSize,
		})
	}
}

var lastModifiedTime = regexp.MustCompile(`<LastModifiedTime>[^<]*`)

// convertTimes changes the times in the body of a DeleteObjects from the format of HTTP, which SDKs
// send, to the one that the library parses. It must run after the library has verified the body.
func convertTimes(c fiber.Ctx) {
	body := c.BodyRaw()
	if !lastModifiedTime.Match(body) || bytes.Contains(body, []byte("<![CDATA[")) { // that could be part of a key
		return
	}
	c.Request().SetBody(lastModifiedTime.ReplaceAllFunc(body, func(element []byte) []byte {
		tag, text, _ := strings.Cut(string(element), ">")
		if at, err := http.ParseTime(text); err == nil {
			return []byte(tag + ">" + at.Format(time.RFC3339))
		}
		return element
	}))
}

func (f *files) DeleteObjects(ctx context.Context, in *s3.DeleteObjectsInput) (s3response.DeleteResult, error) {
	out := s3response.DeleteResult{}
	if len(in.Delete.Objects) > pageMax {
		return out, s3err.APIError{Code: "MalformedXML", HTTPStatusCode: http.StatusBadRequest,
			Description: fmt.Sprintf("One request can delete at most %d objects.", pageMax)}
	}
	var options struct{ Quiet bool } // the library does not parse it
	if c := extrasOf(ctx).deletion; c != nil && xml.Unmarshal(c.BodyRaw(), &options) != nil {
		return out, s3err.GetAPIError(s3err.ErrMalformedXML)
	}
	for _, x := range in.Delete.Objects {
		_, err := f.DeleteObject(ctx, &s3.DeleteObjectInput{
			Bucket: in.Bucket, Key: x.Key, VersionId: x.VersionId, IfMatch: backend.TrimEtag(x.ETag),
			IfMatchLastModifiedTime: x.LastModifiedTime, IfMatchSize: x.Size,
		})
		if err != nil {
			out.Error = append(out.Error, s3err.ObjectDeleteError(x.Key, x.VersionId, err))
		} else if !options.Quiet {
			out.Deleted = append(out.Deleted, types.DeletedObject{Key: x.Key, VersionId: x.VersionId})
		}
	}
	return out, nil
}
