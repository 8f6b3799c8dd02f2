package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"dfs/cmd/dfs/internal/remote"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/rest"
)

// remoteSide is the cluster, through the HTTP port of a node.
type remoteSide struct {
	*remote.Client
	umask os.FileMode   // in addition to that of the node
	old   *oldNodeCheck // nil: no warning
}

// oldNodeCheck warns once if a node is too old to send and set permissions.
type oldNodeCheck struct {
	stderr io.Writer
	once   sync.Once
}

// examine takes the header of a reply that has read or created a file or directory.
func (o *oldNodeCheck) examine(h http.Header) {
	if o != nil && h.Get(rest.HeaderMode) == "" {
		o.once.Do(func() { _, _ = io.WriteString(o.stderr, oldNodeWarning) }) // an error must not stop the copy
	}
}

// extraUmask returns what this process's umask removes and a node's does not. The rest is left to the
// node, so that a default ACL can still let a group write. No file may be created during the call.
func extraUmask() os.FileMode {
	umask := syscall.Umask(0o077)
	syscall.Umask(umask)
	return os.FileMode(umask &^ access.Umask)
}

func (remoteSide) show(name string) string { return remote.Prefix + name }

func (s remoteSide) isDir(ctx context.Context, name string) (bool, error) { return s.IsDir(ctx, name) }

func (s remoteSide) each(ctx context.Context, dir string, visit func(dirEntry) error) error {
	kinds := map[string]entryKind{"file": kindFile, "directory": kindDir, "symlink": kindLink}
	return s.List(ctx, remote.Href(dir), func(e rest.Entry) error {
		name, err := localName(e.Href)
		if err != nil {
			return err
		}
		return visit(dirEntry{name, kinds[e.Type], fileInfo{int64(e.Size), parsePerm(e.Mode, dirPerm)}})
	})
}

// localName returns the last component of an entry's URL path. It refuses names that lead out of
// the target directory, because the node's reply is not trusted.
func localName(href string) (string, error) {
	name, err := url.PathUnescape(href[strings.LastIndexByte(href, '/')+1:])
	below, isFile := rest.CutPrefix(href)
	within := err == nil && isFile && below != "" && filepath.IsLocal(name) && name != "."
	if !within || strings.ContainsRune(name, filepath.Separator) {
		return "", fmt.Errorf("the node's listing contains %q, which is not a valid directory entry", href)
	}
	return name, nil
}

// parsePerm returns usual if the node has sent no mode, as those of version 0.2.0 do.
func parsePerm(mode string, usual os.FileMode) os.FileMode {
	n, err := strconv.ParseUint(mode, 8, 32)
	if err != nil {
		return usual
	}
	return os.FileMode(n).Perm()
}

func (s remoteSide) withPerm(perm os.FileMode) *remote.Client {
	return s.With(http.Header{rest.HeaderMode: {fmt.Sprintf("%04o", perm&^s.umask)}})
}

func (s remoteSide) dirPerm(ctx context.Context, dir string) (os.FileMode, error) {
	h, err := s.Command(ctx, http.MethodGet, remote.Href(dir), "list&limit=1")
	if err == nil {
		s.old.examine(h)
	}
	return parsePerm(h.Get(rest.HeaderMode), dirPerm), err
}

func (s remoteSide) open(ctx context.Context, name string) (io.ReadCloser, fileInfo, error) {
	resp, err := s.Call(ctx, http.MethodGet, remote.Href(name), "", nil, 0)
	if err != nil {
		return nil, fileInfo{}, err
	}
	s.old.examine(resp.Header)
	return resp.Body, fileInfo{resp.ContentLength, parsePerm(resp.Header.Get(rest.HeaderMode), filePerm)}, nil
}

func (s remoteSide) write(ctx context.Context, name string, r io.Reader, info fileInfo) error {
	body := &announced{r: r, left: info.size}
	resp, err := s.withPerm(info.perm).Call(ctx, http.MethodPut, remote.Href(name), "", io.NopCloser(body), info.size)
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusCreated {
		s.old.examine(resp.Header)
	}
	return resp.Body.Close()
}

// errSource marks the errors of an upload that its source has caused.
var errSource = errors.New("read the source")

// announced is a body with the length that its request announces, although the file may grow.
type announced struct {
	r    io.Reader
	left int64 // negative: no length is announced
}

func (a *announced) Read(p []byte) (int, error) {
	if a.left == 0 {
		return 0, io.EOF
	}
	if a.left > 0 {
		p = p[:min(int64(len(p)), a.left)]
	}
	n, err := a.r.Read(p)
	a.left -= int64(n)
	switch {
	case err == io.EOF && a.left > 0:
		return n, fmt.Errorf("%w: it became shorter during the copy", errSource)
	case err != nil && err != io.EOF:
		return n, fmt.Errorf("%w: %w", errSource, err)
	}
	return n, err
}

func (s remoteSide) mkdir(ctx context.Context, name string, perm os.FileMode) error {
	h, err := s.withPerm(perm).Command(ctx, http.MethodPut, remote.Href(name), "mkdir")
	if err == nil {
		s.old.examine(h)
	}
	if remote.HasCode(err, "already_exists") {
		if dir, _ := isTargetDir(ctx, s, name); dir {
			return nil
		}
	}
	return err
}

func (s remoteSide) readlink(ctx context.Context, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	resp, err := s.Call(ctx, http.MethodGet, remote.Href(name), "readlink", nil, 0)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()                                            // errors do not matter after reading
	target, err := io.ReadAll(io.LimitReader(resp.Body, fs.PathMax+1)) // no side takes a longer one
	return string(target), err
}

func (s remoteSide) symlink(ctx context.Context, target, name string) error {
	_, err := s.Command(ctx, http.MethodPost, remote.Href(name), "symlink="+url.QueryEscape(target))
	if remote.HasCode(err, "method_not_allowed") {
		return errors.New("this node is too old to create symlinks; upgrade it")
	}
	return err
}

func (s remoteSide) rename(ctx context.Context, from, to string) error {
	_, err := s.Command(ctx, http.MethodPost, remote.Href(from), "rename="+url.QueryEscape(to))
	return err
}

func (s remoteSide) remove(ctx context.Context, name string) error {
	_, err := s.Command(ctx, http.MethodDelete, remote.Href(name), "")
	return err
}
