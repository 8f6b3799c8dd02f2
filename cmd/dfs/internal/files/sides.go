package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/remote"
	"dfs/fs/rest"
)

// side is where a command finds files: on this machine, or in the cluster. Its methods may be called
// from any goroutine.
type side interface {
	// show returns a path as the user would type it.
	show(name string) string
	// isDir follows symlinks. It returns false for a path that leads nowhere.
	isDir(ctx context.Context, name string) (bool, error)
	entries(ctx context.Context, dir string) ([]dirEntry, error)
	// open returns the content of a file, and its size, or -1 if that is unknown.
	open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// write creates or replaces a file as a whole.
	write(ctx context.Context, name string, r io.Reader, size int64) error
	// mkdir succeeds if the directory exists.
	mkdir(ctx context.Context, name string) error
	rename(ctx context.Context, from, to string) error
	// remove removes a file or an empty directory.
	remove(ctx context.Context, name string) error
}

// isTargetDir is isDir for a directory that the user may be allowed to write to, but not to list. If the
// node refuses for another reason, it also refuses the change.
func isTargetDir(ctx context.Context, s side, name string) (bool, error) {
	dir, err := s.isDir(ctx, name)
	if remote.HasCode(err, "forbidden") {
		return true, nil
	}
	return dir, err
}

type dirEntry struct {
	name string
	kind entryKind
	size int64
}

type entryKind uint8

const (
	kindOther entryKind = iota
	kindFile
	kindDir
)

const (
	stdio      = "-"        // the path of standard input and output
	tempPrefix = ".dfs-cp-" // of incomplete copies
)

// remoteSide is the cluster, through the HTTP port of a node.
type remoteSide struct{ *remote.Client }

func (remoteSide) show(name string) string { return remote.Prefix + name }

func (s remoteSide) isDir(ctx context.Context, name string) (bool, error) { return s.IsDir(ctx, name) }

func (s remoteSide) entries(ctx context.Context, dir string) (list []dirEntry, err error) {
	kinds := map[string]entryKind{"file": kindFile, "directory": kindDir}
	err = s.List(ctx, remote.Href(dir), func(e rest.Entry) error {
		name, err := localName(e.Href)
		list = append(list, dirEntry{name, kinds[e.Type], int64(e.Size)})
		return err
	})
	return list, err
}

// localName returns the last component of an entry's URL path. It refuses names that lead out of
// the target directory, because the node's reply is not trusted.
func localName(href string) (string, error) {
	name, err := url.PathUnescape(href[strings.LastIndexByte(href, '/')+1:])
	within := err == nil && strings.HasPrefix(href, rest.Prefix+"/") && filepath.IsLocal(name) && name != "."
	if !within || strings.ContainsRune(name, filepath.Separator) {
		return "", fmt.Errorf("the node's listing contains %q, which is not a valid directory entry", href)
	}
	return name, nil
}

func (s remoteSide) open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	resp, err := s.Call(ctx, http.MethodGet, remote.Href(name), "", nil, 0)
	if err != nil {
		return nil, 0, err
	}
	return resp.Body, resp.ContentLength, nil
}

func (s remoteSide) write(ctx context.Context, name string, r io.Reader, size int64) error {
	resp, err := s.Call(ctx, http.MethodPut, remote.Href(name), "", io.NopCloser(r), size)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func (s remoteSide) mkdir(ctx context.Context, name string) error {
	_, err := s.Command(ctx, http.MethodPut, remote.Href(name), "mkdir")
	if remote.HasCode(err, "already_exists") {
		if dir, _ := isTargetDir(ctx, s, name); dir {
			return nil
		}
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

// localSide is this machine, with its mounts.
type localSide struct{}

func (localSide) show(name string) string { return name }

func (localSide) isDir(_ context.Context, name string) (bool, error) {
	info, err := os.Stat(name)
	if errors.Is(err, iofs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil
	}
	return err == nil && info.IsDir(), err
}

func (localSide) entries(_ context.Context, dir string) (list []dirEntry, err error) {
	found, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, d := range found {
		e := dirEntry{name: d.Name()}
		if d.IsDir() {
			e.kind = kindDir
		} else if d.Type().IsRegular() {
			info, err := d.Info()
			if err != nil {
				return nil, err
			}
			e.kind, e.size = kindFile, info.Size()
		}
		list = append(list, e)
	}
	return list, nil
}

func (localSide) open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	if !info.Mode().IsRegular() || info.Size() == 0 {
		return f, -1, nil // as for pipes, devices and files in /proc
	}
	return f, info.Size(), nil
}

// write keeps the permissions of the old file. It writes to a device or a pipe directly.
func (localSide) write(_ context.Context, name string, r io.Reader, _ int64) error {
	old, err := os.Stat(name)
	if err != nil {
		return replaceFile(name, r, nil)
	}
	if old.Mode().IsRegular() {
		if name, err = filepath.EvalSymlinks(name); err != nil {
			return err
		}
		return replaceFile(name, r, old)
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

// replaceFile writes a new file and renames it. Where the filesystem allows it, the file has no name
// until it is complete, so that a process that is killed leaves nothing behind. old may be nil.
func replaceFile(name string, r io.Reader, old os.FileInfo) (err error) {
	temp := filepath.Join(filepath.Dir(name), fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64()))
	f, err := os.OpenFile(filepath.Dir(name), unix.O_TMPFILE|os.O_WRONLY, 0o666)
	named := err != nil
	if named {
		if f, err = os.OpenFile(temp, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666); err != nil {
			return fmt.Errorf("create %s: %w", name, errors.Unwrap(err))
		}
	}
	if old != nil {
		err = f.Chmod(old.Mode().Perm())
	}
	if err == nil {
		_, err = io.Copy(f, r)
	}
	if err == nil && !named {
		link := func(to string) error {
			return unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", f.Fd()), unix.AT_FDCWD, to, unix.AT_SYMLINK_FOLLOW)
		}
		if err = link(name); errors.Is(err, iofs.ErrExist) {
			err = link(temp)
			named = err == nil
		}
	}
	if err = errors.Join(err, f.Close()); err == nil && named {
		err = os.Rename(temp, name)
	}
	if err != nil && named {
		err = errors.Join(err, os.Remove(temp))
	}
	if err != nil {
		return fmt.Errorf("copy to %s: %w", name, err)
	}
	return nil
}

func (s localSide) mkdir(ctx context.Context, name string) error {
	err := os.Mkdir(name, 0o777)
	if errors.Is(err, iofs.ErrExist) {
		if dir, _ := s.isDir(ctx, name); dir {
			return nil
		}
	}
	return err
}

// rename is rename(2). os.Rename would not replace an empty directory.
func (localSide) rename(_ context.Context, from, to string) error {
	if err := unix.Rename(from, to); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func (localSide) remove(_ context.Context, name string) error { return os.Remove(name) }

// stdioSide is the argument "-". A file with that name in a directory is on another side.
type stdioSide struct {
	localSide // for the methods that only directories need
	in        io.Reader
	out       io.Writer
}

func (stdioSide) isDir(context.Context, string) (bool, error) { return false, nil }

func (s stdioSide) open(context.Context, string) (io.ReadCloser, int64, error) {
	return io.NopCloser(s.in), -1, nil
}

func (s stdioSide) write(_ context.Context, _ string, r io.Reader, _ int64) error {
	_, err := io.Copy(s.out, r)
	return err
}
