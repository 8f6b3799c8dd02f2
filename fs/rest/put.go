package rest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// put creates a file from the request's body, or replaces the content of an existing one. A single
// transaction at the end makes the whole body visible. DESIGN.md describes the states.
func (c *call) put() error {
	in := &idleReader{r: c.r.Body, idle: c.s.cfg.Idle, deadlines: http.NewResponseController(c.w)}
	if limit := c.s.cfg.MaxBytes; limit > 0 {
		if c.r.ContentLength > limit {
			return tooLarge(limit)
		}
		in.r = http.MaxBytesReader(c.w, c.r.Body, limit)
	}
	mode, err := c.wantedMode(access.FileMode)
	if err != nil {
		return err
	}
	if in.r, err = access.VerifiedBody(c.r.Header, c.load.Upload(c.ctx, in.r)); err != nil {
		return err
	}
	if c.path.Dir {
		return newError(http.StatusConflict, "is_a_directory", "a path that ends in a slash names a directory")
	}
	if n := c.r.ContentLength; n >= 0 && n <= fs.InlineMax && c.r.Header.Get("Expect") == "" {
		made, err := c.putSmall(in, mode)
		if made || err != nil {
			return err
		}
	}
	put := access.Put{If: c.pre.Condition(), Length: c.r.ContentLength}
	// Checked again later, but an error should come before the client has sent the body.
	dir, err := c.tree.CheckPutWith(c.ctx, c.path, put)
	if err != nil {
		return err
	}
	h, err := c.receive(dir, mode, in, &put)
	if err != nil {
		return err
	}
	defer h.Release()
	done, err := c.tree.PublishWith(c.ctx, h, c.path, put)
	if err != nil {
		return err
	}
	c.w.Header().Set("Etag", access.ETag(&done.Attr))
	c.showMode(&done.Attr)
	c.w.WriteHeader(map[bool]int{true: http.StatusCreated, false: http.StatusNoContent}[done.Made])
	return nil
}

// putSmall reads a small body that the client sends anyway, and tries to create the file at once. If made
// is false, in has the body again.
func (c *call) putSmall(in *idleReader, mode uint32) (made bool, err error) {
	body, done, err := c.transfer(c.r.ContentLength + 1) // checksums are verified at the end
	if err != nil {
		return false, err
	}
	defer done()
	n, _, err := in.fill(body)
	if err != nil {
		return false, c.bodyError(err)
	}
	in.end()
	in.r = bytes.NewReader(body[:n])
	a, made, err := c.tree.CreateSmall(c.ctx, c.path, body[:n], mode, c.pre.Condition())
	if made {
		c.done.Written += uint64(n)
		c.w.Header().Set("Etag", access.ETag(&a))
		c.showMode(&a)
		c.w.WriteHeader(http.StatusCreated)
	}
	return made, err
}

func tooLarge(limit int64) error {
	return newError(http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("the file may have at most %d bytes", limit))
}

// receive writes the body to a new file without a name. The file inherits its group from parent.
// receive creates it only when it has a transfer slot, so waiting uploads use no resources of the
// cluster.
func (c *call) receive(parent fs.Ino, mode uint32, in *idleReader, put *access.Put) (*vfs.Handle, error) {
	buf, done, err := c.transfer(c.r.ContentLength)
	if err != nil {
		return nil, err
	}
	defer done()
	h, err := c.tree.NewUpload(c.ctx, parent, mode, c.path, put)
	if err != nil {
		return nil, err
	}
	if err := c.fill(h, in, buf); err != nil {
		h.Release()
		return nil, err
	}
	return h, nil
}

func (c *call) fill(h *vfs.Handle, in *idleReader, buf []byte) error {
	for off := uint64(0); ; {
		n, end, err := in.fill(buf)
		if err != nil {
			return c.bodyError(err)
		}
		c.done.Written += uint64(n)
		if err := c.write(h, buf[:n], off); err != nil {
			return err
		}
		if off += uint64(n); end {
			in.end()
			return nil
		}
	}
}

// write writes all of p at off.
func (c *call) write(h *vfs.Handle, p []byte, off uint64) error {
	for len(p) > 0 {
		n, err := h.Write(c.ctx, p, off)
		if err != nil {
			return err
		}
		p, off = p[n:], off+uint64(n)
	}
	return h.Lost() // after an error, the rest of the body is useless
}

// bodyError returns the reply for a body that could not be read completely.
func (c *call) bodyError(err error) error {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return tooLarge(c.s.cfg.MaxBytes)
	}
	if errors.Is(err, access.ErrDigest) {
		return newError(http.StatusBadRequest, "bad_digest", err.Error())
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return newError(http.StatusRequestTimeout, "timeout", "no data came for too long")
	}
	return newError(http.StatusBadRequest, "incomplete_body", "the body is incomplete: "+err.Error())
}

// idleReader reads a body. It waits for a slow client, but not longer than idle for each read.
type idleReader struct {
	r         io.Reader
	idle      time.Duration
	deadlines *http.ResponseController
}

// fill reads until buf is full or the body has ended. end is true only if the body was complete.
// (io.ReadFull cannot be used: it returns io.ErrUnexpectedEOF both for a short last block and for a
// broken connection.)
func (p *idleReader) fill(buf []byte) (n int, end bool, err error) {
	for n < len(buf) {
		// Without deadlines, a dead client keeps its transfer slot.
		_ = p.deadlines.SetReadDeadline(time.Now().Add(p.idle))
		k, err := p.r.Read(buf[n:])
		n += k
		if err == io.EOF {
			return n, true, nil
		}
		if err != nil {
			return n, false, err
		}
	}
	return n, false, nil
}

// end removes the deadline after a complete body. After an error the deadline stays: the server
// reads some more of the body before it responds, and must not wait for a client that has stopped
// sending.
func (p *idleReader) end() { _ = p.deadlines.SetReadDeadline(time.Time{}) }
