package s3server

import (
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"sync"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3err"
)

// Bounds for a body that is not the content of an object, bytes. The library reads it into memory.
const (
	xmlMax        = 8 << 20 // enough for partsMax parts with checksums
	chunkedXMLMax = 1 << 20 // without a length; it is read before the signature is checked
)

// limitBody bounds the memory that the body of a request takes.
func limitBody(c fiber.Ctx) error {
	isPut := c.Method() == http.MethodPut && isObject(c) && c.Get("X-Amz-Copy-Source") == ""
	isForm := c.Method() == http.MethodPost && !isObject(c) && extrasOf(c.RequestCtx()).deletion == nil
	r := c.Request()
	switch length := r.Header.ContentLength(); {
	case isPut:
	case isForm && length > 0:
		return spoolForm(c, length)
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

// formMax bounds an upload from an HTML form, bytes. A PUT has the same bound.
const formMax int64 = 5 << 30

// spoolForm receives an HTML form, with its file in a temporary file, and passes it on with the file at the
// end. The library would read fields of any size, and take those after the file for content.
func spoolForm(c fiber.Ctx, length int) error {
	if int64(length) > formMax {
		return s3err.GetEntityTooLargeErr(int64(length), formMax)
	}
	_, params, _ := mime.ParseMediaType(c.Get("Content-Type"))
	boundary, body := params["boundary"], c.Request().BodyStream()
	if boundary == "" { // the library refuses it
		return nil
	}
	form, err := multipart.NewReader(body, boundary).ReadForm(1 << 20) // and 10 MiB of fields
	if err != nil {
		return s3err.GetAPIError(s3err.ErrMalformedPOSTRequest)
	}
	_, _ = io.Copy(io.Discard, body) // what follows the form must not be taken for a request
	r, w := io.Pipe()
	var writer sync.WaitGroup
	writer.Go(func() { w.CloseWithError(fasthttp.WriteMultipartForm(w, form, boundary)) })
	c.Request().SetBodyStream(r, length)
	amend(c.RequestCtx(), func(c fiber.Ctx) {
		c.Request().ResetBody() // closes r
		writer.Wait()
		_ = form.RemoveAll() // the reply does not depend on it
	})
	return nil
}
