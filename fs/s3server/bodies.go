package s3server

import (
	"io"
	"net/http"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3err"
)

// Bounds for a body that is not the content of an object, bytes. The library reads it into memory.
const (
	xmlMax        = 8 << 20 // enough for partsMax parts with checksums
	chunkedXMLMax = 1 << 20 // without a length; it is read before the signature is checked
)

// limitBody bounds the memory that the body of a request takes.
func limitBody(c fiber.Ctx, accounts *iam) error {
	isPut := c.Method() == http.MethodPut && isObject(c) && c.Get("X-Amz-Copy-Source") == ""
	isForm := c.Method() == http.MethodPost && !isObject(c) && extrasOf(c.RequestCtx()).deletion == nil
	r := c.Request()
	switch length := r.Header.ContentLength(); {
	case isPut:
	case isForm && length > 0:
		return spoolForm(c, length, accounts)
	case length > xmlMax:
		return s3err.GetEntityTooLargeErr(int64(length), xmlMax)
	case length < 0 && r.IsBodyStream():
		body, err := io.ReadAll(io.LimitReader(r.BodyStream(), chunkedXMLMax+1))
		if err != nil || len(body) > chunkedXMLMax {
			c.RequestCtx().SetConnectionClose() // the rest must not be taken for a request
			return s3err.GetAPIError(s3err.ErrMissingContentLength)
		}
		r.SetBodyRaw(body)
	}
	return nil
}
