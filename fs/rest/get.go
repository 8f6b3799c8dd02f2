package rest

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/load"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// getTries bounds how often a read starts again because the file changed before the first byte was
// sent.
const getTries = 16

// get sends a file or a range of it, from one Version.
func (c *call) get() error {
	for range getTries {
		t, err := c.file()
		if err != nil {
			return err
		}
		if c.r.Method == http.MethodHead {
			_, err := c.head(&t.Attr)
			return err
		}
		err = c.send(t.Attr.Ino)
		again := errors.Is(err, fs.ErrConflict) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrStale)
		if !again || c.w.begun {
			return err
		}
	}
	return fmt.Errorf("the file keeps changing: %w", fs.ErrBusy)
}

// file resolves the path, which must lead to a regular file.
func (c *call) file() (access.Target, error) {
	t, err := c.existing()
	switch {
	case err != nil:
		return access.Target{}, err
	case t.Attr.IsDir():
		return access.Target{}, newError(http.StatusConflict, "is_a_directory", "this is a directory; use ?list to list it")
	}
	return t, access.OnlyRegular(&t.Attr)
}

// head checks the permissions and the preconditions and sets the headers. It completes the reply
// to HEAD. For GET the caller sends the status, when it has the first bytes.
func (c *call) head(a *fs.Attr) (span, error) {
	if err := c.tree.May(c.ctx, a, state.PermRead); err != nil {
		return span{}, err
	}
	if err := c.checkRead(a, access.ETag(a)); err != nil {
		return span{}, err
	}
	var part *span
	if c.r.Method == http.MethodGet { // RFC 9110, section 14.2: Range applies only to GET
		var err error
		if part, err = rangeOf(c.r.Header, a); err != nil {
			return span{}, err
		}
	}
	c.showMode(a)
	h := c.w.Header()
	h.Set("Etag", access.ETag(a))
	h.Set("Accept-Ranges", "bytes")
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Cache-Control", cacheControl)
	h.Set("Last-Modified", a.Mtime.Std().UTC().Format(http.TimeFormat))
	status, whole := http.StatusOK, span{0, a.Size}
	if part != nil {
		status, whole = http.StatusPartialContent, *part
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", part.from, part.to-1, a.Size))
	} else {
		h.Del("Content-Range")
	}
	h.Set("Content-Length", strconv.FormatUint(whole.to-whole.from, 10))
	if c.r.Method == http.MethodHead {
		c.w.WriteHeader(status)
	}
	return whole, nil
}

func (c *call) send(ino fs.Ino) error {
	s, err := c.fs.OpenReader(c.ctx, ino)
	if err != nil {
		return err
	}
	defer s.Release()
	a := s.Attr()
	part, err := c.head(&a)
	if err != nil {
		return err
	}
	s.Until(part.to)
	return c.stream(s, part)
}

// stream sends a range of a file. It sends the status only with the first bytes, so that an
// error before that can still be reported.
func (c *call) stream(s *vfs.FileReader, part span) error {
	buf, done, err := c.transfer(int64(part.to - part.from))
	if err != nil {
		return err
	}
	defer done()
	status := http.StatusOK
	if c.w.Header().Get("Content-Range") != "" {
		status = http.StatusPartialContent
	}
	deadlines := http.NewResponseController(c.w)
	defer func() { _ = deadlines.SetWriteDeadline(time.Time{}) }()
	for off := part.from; off < part.to; {
		n, err := s.Read(c.ctx, buf[:min(uint64(len(buf)), part.to-off)], off)
		if err != nil {
			return err
		}
		if n == 0 {
			return fmt.Errorf("the snapshot ends at byte %d of %d: %w", off, part.to, fs.ErrInternal)
		}
		if err := c.load.Pass(c.ctx, load.Use{Read: uint64(n)}); err != nil {
			return err
		}
		if !c.w.begun {
			c.w.WriteHeader(status)
		}
		if err := c.sendChunk(deadlines, buf[:n]); err != nil {
			return fmt.Errorf("%w: the client is gone: %w", fs.ErrUnavailable, err)
		}
		off += uint64(n)
	}
	if !c.w.begun {
		c.w.WriteHeader(status)
	}
	return nil
}

// minProgress is how much a client must receive within Config.Idle, bytes.
const minProgress = 64 << 10

// sendChunk sends p. The client may be slow, but must make progress.
func (c *call) sendChunk(deadlines *http.ResponseController, p []byte) error {
	for len(p) > 0 {
		// Without deadlines, a dead client keeps its transfer slot.
		_ = deadlines.SetWriteDeadline(time.Now().Add(c.s.cfg.Idle))
		n, err := c.w.Write(p[:min(minProgress, len(p))])
		c.done.Read += uint64(n)
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// existing resolves the request's path, which must lead to something. It follows symlinks.
func (c *call) existing() (access.Target, error) {
	t, err := c.tree.Resolve(c.ctx, c.path, true)
	if err == nil && !t.Exists() {
		err = c.notFound()
	}
	return t, err
}
