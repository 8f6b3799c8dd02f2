package s3server

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3err"
	"github.com/versity/versitygw/s3response"

	"dfs/fs"
)

// partList is what an object keeps of the parts in which it was uploaded. They are numbered from 1,
// without gaps.
type partList struct {
	Sizes []sizeRun
	Sums  []byte `json:",omitempty"` // the checksums, one after the other, in the object's algorithm
}

// sizeRun is a number of consecutive parts, and the size of each in bytes.
type sizeRun [2]uint64

// setParts records the parts of an object, as far as they fit into an extended attribute: that has
// room for about 1,400 SHA-256 checksums, and 4,000 different sizes.
func (m *metadata) setParts(parts []part) {
	m.Parts = &partList{}
	for _, p := range parts {
		if n := len(m.Parts.Sizes); n > 0 && m.Parts.Sizes[n-1][1] == p.Attr.Size {
			m.Parts.Sizes[n-1][0]++
		} else {
			m.Parts.Sizes = append(m.Parts.Sizes, sizeRun{1, p.Attr.Size})
		}
		if sum, err := base64.StdEncoding.DecodeString(p.checksum.Value); err == nil && m.Checksum.Value != "" {
			m.Parts.Sums = append(m.Parts.Sums, sum...)
		}
	}
	m.fitParts()
}

// fitParts drops the checksums of the parts, and then their sizes, while the metadata is too large.
func (m *metadata) fitParts() {
	const room = fs.XattrMax - 64 // for the times, which are not set yet
	if m.Parts != nil && len(m.encode()) > room {
		if m.Parts = (&partList{Sizes: m.Parts.Sizes}); len(m.encode()) > room {
			m.Parts = nil
		}
	}
}

// objectPart is a range of an object that was uploaded as one part.
type objectPart struct {
	from, size uint64
	checksum   checksum
}

// parts returns the parts of an object, or nil if it was not uploaded in parts.
func (m *metadata) parts() (list []objectPart) {
	if m.Parts == nil {
		return nil
	}
	end := uint64(0)
	for _, run := range m.Parts.Sizes {
		for range run[0] {
			if len(list) == partsMax || run[1] > m.Size-end { // the owner of a file can store anything
				return nil
			}
			list, end = append(list, objectPart{from: end, size: run[1]}), end+run[1]
		}
	}
	for i := range list {
		n := len(m.Parts.Sums) / len(list)
		list[i].checksum = m.Checksum
		list[i].checksum.Value = base64.StdEncoding.EncodeToString(m.Parts.Sums[i*n : (i+1)*n])
	}
	return list
}

// part returns the part with a number, and how many the object has. An object that was not uploaded
// in parts is its own part 1, and has no count.
func (m *metadata) part(number int32) (p objectPart, count *int32, err error) {
	list := m.parts()
	if list == nil {
		list = []objectPart{{size: m.Size, checksum: m.Checksum}}
	} else {
		count = new(int32(len(list)))
	}
	if number < 1 || int(number) > len(list) {
		return p, nil, s3err.APIError{Code: "InvalidPart", HTTPStatusCode: http.StatusBadRequest,
			Description: fmt.Sprintf("The object has no part %d. Its last part is number %d.", number, len(list))}
	}
	return list[number-1], count, nil
}

func (f *files) GetObjectAttributes(ctx context.Context,
	in *s3.GetObjectAttributesInput) (out s3response.GetObjectAttributesResponse, err error) {
	after, err := partMarker(in.PartNumberMarker)
	if err != nil {
		return out, err
	}
	var m metadata
	var changed fs.Time
	err = f.read(ctx, *in.Bucket, *in.Key, func(t *tree, a *fs.Attr) (err error) {
		m, err = t.currentMetadata(a)
		changed = a.Ctime
		return err
	})
	if err != nil {
		return out, err
	}
	out = s3response.GetObjectAttributesResponse{ETag: &m.ETag, ObjectSize: new(int64(m.Size)),
		StorageClass: types.StorageClassStandard}
	// The library would write this header in a format that is not HTTP's.
	setHeader(ctx, "Last-Modified", changed.Std().UTC().Format(http.TimeFormat))
	if sum := (types.Checksum{ChecksumType: m.Checksum.kind()}); setChecksum(&sum, m.Checksum) {
		out.Checksum = &sum
	}
	if list := m.parts(); list != nil {
		out.ObjectParts = pageOfParts(list, after, pageLimit(in.MaxParts))
		amend(ctx, func(c fiber.Ctx) { // the library's type lacks the field
			const tag = "<ObjectParts>"
			count := fmt.Appendf(nil, "%s<PartsCount>%d</PartsCount>", tag, len(list))
			c.Response().SetBody(bytes.Replace(c.Response().Body(), []byte(tag), count, 1))
		})
	}
	return out, nil
}

func pageOfParts(list []objectPart, after, limit int) *s3response.ObjectParts {
	end := min(after+limit, len(list))
	page := &s3response.ObjectParts{PartNumberMarker: after, NextPartNumberMarker: end, MaxParts: limit,
		IsTruncated: limit > 0 && end < len(list)}
	for i := after; i < end; i++ {
		p := types.ObjectPart{PartNumber: new(int32(i + 1)), Size: new(int64(list[i].size))}
		setChecksum(&p, list[i].checksum)
		page.Parts = append(page.Parts, p)
	}
	return page
}
