package webdav

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/access"
)

// The methods that change names and content. The library would take several steps for each, and
// begin COPY and MOVE by deleting the destination. Package access needs one transaction. Each
// method returns the status for success.

// put creates a file, or replaces the content of an existing one.
func (q *request) put() (int, error) {
	if q.path.Dir {
		return 0, fs.ErrIsDir
	}
	body, err := access.VerifiedBody(q.r.Header, q.r.Body)
	if err != nil {
		return 0, err
	}
	put := access.Put{If: q.pre}
	// The modification time of the original. The header comes from ownCloud; rclone sends it, too.
	if seconds, err := strconv.ParseUint(q.r.Header.Get("X-Oc-Mtime"), 10, 32); err == nil {
		put.Mtime = time.Unix(int64(seconds), 0)
	}
	a, err := q.write(q.path, body, q.r.ContentLength, put)
	if err != nil {
		return 0, err
	}
	q.response.Header().Set("Etag", access.ETag(&a))
	if a.Mtime.Std().Equal(put.Mtime) { // otherwise the client learns that only the content counts
		q.response.Header().Set("X-Oc-Mtime", "accepted")
	}
	return http.StatusCreated, nil
}

// write publishes a file when all of its content has arrived. length is -1 if it is unknown.
func (q *request) write(p access.Path, content io.Reader, length int64, put access.Put) (fs.Attr, error) {
	ctx := q.r.Context()
	dir, err := q.tree.CheckPutWith(ctx, p, put)
	if err != nil {
		return fs.Attr{}, noParent(err)
	}
	put.Length = length
	h, err := q.tree.NewUpload(ctx, dir, access.FileMode, p, &put)
	if err != nil {
		return fs.Attr{}, noParent(err)
	}
	defer h.Release()
	if _, err := access.Receive(ctx, h, q.response.load.Upload(ctx, content)); err != nil {
		return fs.Attr{}, err
	}
	done, err := q.tree.PublishWith(ctx, h, p, put)
	return done.Attr, noParent(err)
}

// noParent converts the error of a request that creates its own path.
func noParent(err error) error {
	if statusOf(err) == http.StatusNotFound {
		return access.ErrNoParent
	}
	return err
}

func (q *request) mkcol() (int, error) {
	if n, _ := io.ReadFull(q.r.Body, make([]byte, 1)); n > 0 { // an error, too, means that there is no body
		return 0, &refusal{http.StatusUnsupportedMediaType, "MKCOL must not have a body"}
	}
	_, err := q.tree.Mkdir(q.r.Context(), q.path, q.pre)
	return http.StatusCreated, noParent(err)
}

// delete removes a file, or a directory with everything in it.
func (q *request) delete() (int, error) {
	a, err := q.find(q.r.Context(), q.r.URL.Path)
	if err != nil {
		return 0, err
	}
	if a.IsDir() && !q.isDeep() {
		return 0, fmt.Errorf("a folder is deleted with everything in it, so Depth must be infinity: %w", fs.ErrInvalid)
	}
	return http.StatusNoContent, q.tree.Delete(q.r.Context(), q.path, q.pre)
}

// isDeep reports whether the request is for a directory with everything in it.
func (q *request) isDeep() bool {
	depth := q.r.Header.Get("Depth")
	return depth == "" || strings.EqualFold(depth, "infinity")
}

// transfer moves or copies a file or directory.
func (q *request) transfer() (int, error) {
	to, err := parse(q.destination)
	if err != nil {
		return 0, err
	}
	to.Dir = false // a file may replace a directory, whose path ends in a slash
	free, err := access.NoOverwrite(q.r.Header)
	if err != nil {
		return 0, err
	}
	o := access.Transfer{Source: q.pre, Destination: free.And(q.destinationPre), ReplaceAll: true,
		Xattrs: []string{propertiesXattr}}
	run := q.tree.Move
	if q.r.Method == "COPY" {
		run, o.Shallow = q.tree.Copy, q.r.Header.Get("Depth") == "0"
	}
	if !q.isDeep() && !o.Shallow {
		return 0, fmt.Errorf("the header Depth must be infinity, or 0 for COPY: %w", fs.ErrInvalid)
	}
	made, err := run(q.r.Context(), q.path, to, o)
	if made {
		return http.StatusCreated, err
	}
	return http.StatusNoContent, err
}

var errOtherServer = errors.New("the URL is that of another server")

// localPath returns the decoded path of a URL in a header.
func (q *request) localPath(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case err == nil && u.Host != "" && !strings.EqualFold(u.Host, q.r.Host):
		return "", fmt.Errorf("%q: %w", text, errOtherServer)
	case err != nil || !strings.HasPrefix(u.Path, "/") || strings.ContainsAny(text, "?#"):
		// If the rest were cut off, the request would replace another file.
		return "", fmt.Errorf("%q is not a percent-encoded URL or absolute path: %w", text, fs.ErrInvalid)
	}
	return u.Path, nil
}
