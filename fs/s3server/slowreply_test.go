package s3server

import (
	"encoding/xml"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/s3err"

	"dfs/test/must"
)

// headerSignal is an HTTP client that tells when a reply has begun.
type headerSignal chan struct{}

func (begun headerSignal) Do(r *http.Request) (*http.Response, error) {
	defer func() { begun <- struct{}{} }()
	return new(http.Transport).RoundTrip(r)
}

func TestSlowCompletion_BeginsItsReplyEarly(t *testing.T) {
	app, begun := fiber.New(), make(headerSignal, 1)
	app.Use(middleware("localhost", nil), func(c fiber.Ctx) error {
		defer keepClientWaiting(c.RequestCtx(), time.Millisecond)()
		<-begun
		if c.Query("uploadId") == "gone" {
			return c.Status(http.StatusNotFound).Send(s3err.GetNoSuchUploadErr("gone").XMLBody("", ""))
		}
		return c.SendString(xml.Header + "<CompleteMultipartUploadResult><ETag>tag</ETag></CompleteMultipartUploadResult>")
	})
	l, served := must.Get(net.Listen("tcp", "127.0.0.1:0")), make(chan error)
	go func() { served <- app.Listener(l, fiber.ListenConfig{DisableStartupMessage: true}) }()
	complete := func(id string) (*s3.CompleteMultipartUploadOutput, error) {
		in := &s3.CompleteMultipartUploadInput{Bucket: new("bucket"), Key: new("f"), UploadId: &id}
		return client("root").CompleteMultipartUpload(t.Context(), in, func(o *s3.Options) {
			o.BaseEndpoint, o.HTTPClient = new("http://"+l.Addr().String()), begun
		})
	}
	if out, err := complete("id"); err != nil || value(out.ETag) != "tag" {
		t.Errorf("%+v, %v", out, err)
	}
	_, err := complete("gone")
	refused(t, "a late error", err, "NoSuchUpload")
	must.Succeed(t, l.Close())
	must.Succeed(t, <-served)
}
