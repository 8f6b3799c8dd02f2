package s3server

import (
	"bytes"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gofiber/fiber/v3"

	"dfs/fs/retry"
)

// silenceMax is how long a client waits for the next byte of a slow reply. The clients of AWS give up
// after 30 or 60 s, and abort the upload after a few attempts.
const silenceMax = 10 * time.Second

// keepClientWaiting does what Amazon S3 does during a slow request: it sends the status 200, and then a
// space at each interval, until stop is called. The result or the error follows in the body. A request
// that ends within the first interval gets its usual reply.
func keepClientWaiting(ctx context.Context, interval time.Duration) (stop func()) {
	c := extrasOf(ctx).request
	if c == nil {
		return func() {}
	}
	r := &slowReply{conn: c.RequestCtx().Conn(), chunked: c.Request().Header.IsHTTP11()}
	amend(ctx, r.finish)
	working, cancel := context.WithCancel(context.Background())
	var sender sync.WaitGroup
	sender.Go(func() {
		for retry.Sleep(working, interval) == nil {
			r.sendSpace()
		}
	})
	return func() { cancel(); sender.Wait() }
}

// slowReply writes to the connection itself, because the library sends nothing before its backend returns.
type slowReply struct {
	conn    net.Conn
	chunked bool
	begun   bool
}

// xmlDeclaration must come before any space.
var xmlDeclaration = strings.TrimSpace(xml.Header)

func (r *slowReply) sendSpace() {
	if !r.begun {
		r.begun = true
		header := "HTTP/1.1 200 OK\r\nContent-Type: application/xml\r\nConnection: close\r\nX-Accel-Buffering: no\r\n"
		if r.chunked {
			header += "Transfer-Encoding: chunked\r\n"
		}
		_, _ = io.WriteString(r.conn, header+"\r\n") // see send
		r.send(xmlDeclaration)
	}
	r.send(" ")
}

// send sends a part of the body. An empty one ends it.
func (r *slowReply) send(text string) {
	if r.chunked {
		text = fmt.Sprintf("%x\r\n%s\r\n", len(text), text)
	}
	_, _ = io.WriteString(r.conn, text) // the work goes on without the client, which may ask again
}

// finish sends the body that the library has prepared, and has the connection closed.
func (r *slowReply) finish(c fiber.Ctx) {
	if !r.begun {
		return
	}
	r.send(string(bytes.TrimPrefix(c.Response().Body(), []byte(xmlDeclaration))))
	r.send("")
	c.RequestCtx().HijackSetNoResponse(true)
	c.RequestCtx().Hijack(func(net.Conn) {})
}
