package rest

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"dfs/fs"
	"dfs/fs/access"
)

// span is the bytes [from, to) of a file.
type span struct{ from, to uint64 }

// rangeOf parses the Range header. It returns nil if the whole file must be sent: if there is no
// single byte range (RFC 9110, section 14.2, allows to ignore all others), or if If-Range names
// another version.
func rangeOf(h http.Header, a *fs.Attr) (*span, error) {
	spec, ok := strings.CutPrefix(h.Get("Range"), "bytes=")
	if !ok || strings.Contains(spec, ",") {
		return nil, nil
	}
	if cond := h.Get("If-Range"); cond != "" && cond != access.ETag(a) {
		return nil, nil
	}
	first, last, ok := strings.Cut(strings.TrimSpace(spec), "-")
	if !ok {
		return nil, nil
	}
	from, fromErr := strconv.ParseUint(first, 10, 64)
	to, toErr := strconv.ParseUint(last, 10, 64)
	switch {
	case first == "" && toErr == nil: // a suffix: the last bytes of the file
		if to == 0 || a.Size == 0 {
			return nil, unsatisfiable(a)
		}
		return &span{a.Size - min(to, a.Size), a.Size}, nil
	case fromErr != nil || last != "" && (toErr != nil || to < from):
		return nil, nil
	case from >= a.Size:
		return nil, unsatisfiable(a)
	case last == "" || to >= a.Size:
		return &span{from, a.Size}, nil
	}
	return &span{from, to + 1}, nil
}

func unsatisfiable(a *fs.Attr) error {
	e := newError(http.StatusRequestedRangeNotSatisfiable, "range_not_satisfiable", fmt.Sprintf("the file has %d bytes", a.Size))
	e.header = http.Header{"Content-Range": {fmt.Sprintf("bytes */%d", a.Size)}}
	return e
}

// cacheControl makes caches revalidate every time, with the ETag.
const cacheControl = "no-cache"

// checkRead checks the preconditions of GET and HEAD for a reply with the ETag tag. A match of
// If-None-Match means "304 Not Modified". If-Modified-Since never does, which RFC 9110 allows: it
// would hide the second of two changes within one second.
func (c *call) checkRead(a *fs.Attr, tag string) error {
	err := c.pre.CheckTag(a, tag)
	if !errors.Is(err, access.ErrNoneMatch) {
		return err
	}
	e := newError(http.StatusNotModified, "not_modified", "not modified")
	// RFC 9110, section 15.4.5: as with 200.
	e.header = http.Header{"Etag": {tag}, "Cache-Control": {cacheControl}}
	return e
}

// notFound returns the error for reading a file that does not exist.
func (c *call) notFound() error {
	if err := c.pre.Check(&fs.Attr{}); err != nil {
		return err
	}
	return fs.ErrNotExist
}
