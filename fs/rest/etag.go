package rest

import (
	"errors"
	"net/http"

	"dfs/fs"
	"dfs/fs/access"
)

// cacheControl makes caches revalidate every time, with the ETag.
const cacheControl = "no-cache"

// checkRead checks the preconditions of GET and HEAD for an answer with the ETag tag. A match of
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
