package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/localfs"
)

// localSide is this machine, with its mounts. It takes paths of any length.
type localSide struct{}

// resolveDotDot resolves a path up to its last "..", which path.Join gets wrong after a symlink.
func resolveDotDot(name string) string {
	at := strings.LastIndex(name+"/", "/../")
	if at < 0 {
		return name
	}
	end := at + len("/..")
	dir, err := filepath.EvalSymlinks(name[:end])
	if err != nil { // the first use of the path reports that
		return name
	}
	return dir + name[end:]
}

func (localSide) show(name string) string { return name }

// onPath calls a function that takes a path, for a path of any length.
func onPath[T any](name string, call func(string) (T, error)) (result T, err error) {
	err = localfs.WithShortPath(name, func(short string) (err error) {
		result, err = call(short)
		return err
	})
	return result, err
}

func (localSide) isDir(_ context.Context, name string) (bool, error) {
	info, err := onPath(name, os.Stat)
	if errors.Is(err, iofs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil
	}
	return err == nil && info.IsDir(), err
}

// localPage is how many entries of a directory are read at once.
const localPage = 1024

func (localSide) each(ctx context.Context, dir string, visit func(dirEntry) error) error {
	return localfs.WithShortPath(dir, func(dir string) error { return eachLocal(ctx, dir, visit) })
}

func eachLocal(ctx context.Context, dir string, visit func(dirEntry) error) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close() // errors do not matter after reading
	for ctx.Err() == nil {
		page, err := f.ReadDir(localPage)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		slices.SortFunc(page, func(a, b os.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
		for _, d := range page {
			if err := visit(localEntry(d)); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func localEntry(d os.DirEntry) dirEntry {
	e := dirEntry{name: d.Name()}
	switch {
	case d.IsDir():
		e.kind = kindDir
	case d.Type().IsRegular():
		e.kind = kindFile
	case d.Type() == os.ModeSymlink:
		e.kind = kindLink
	}
	if info, err := d.Info(); err == nil { // otherwise opening the entry reports the error
		e.fileInfo = fileInfo{info.Size(), info.Mode().Perm()}
	}
	return e
}

func (localSide) dirPerm(_ context.Context, dir string) (os.FileMode, error) {
	info, err := onPath(dir, os.Stat)
	if err != nil {
		return 0, err
	}
	return info.Mode().Perm(), nil
}

func (localSide) open(_ context.Context, name string) (io.ReadCloser, fileInfo, error) {
	f, err := onPath(name, os.Open)
	if err != nil {
		return nil, fileInfo{}, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, fileInfo{}, errors.Join(err, f.Close())
	}
	if !info.Mode().IsRegular() || info.Size() == 0 {
		return f, fileInfo{-1, info.Mode().Perm()}, nil // as for pipes, devices and files in /proc
	}
	return f, fileInfo{info.Size(), info.Mode().Perm()}, nil
}

func (localSide) write(_ context.Context, name string, r io.Reader, info fileInfo) error {
	err := localfs.WithShortPath(name, func(short string) error { return writeLocal(short, r, info.perm) })
	if err != nil {
		return fmt.Errorf("copy to %s: %w", name, err)
	}
	return nil
}

func (s localSide) mkdir(ctx context.Context, name string, perm os.FileMode) error {
	err := localfs.WithShortPath(name, func(short string) error { return os.Mkdir(short, perm) })
	if errors.Is(err, iofs.ErrExist) {
		if dir, _ := s.isDir(ctx, name); dir {
			return nil
		}
	}
	return err
}

func (localSide) readlink(_ context.Context, name string) (string, error) {
	return onPath(name, os.Readlink)
}

func (localSide) symlink(_ context.Context, target, name string) error {
	return localfs.WithShortPath(name, func(short string) error { return os.Symlink(target, short) })
}

// rename is rename(2). os.Rename would not replace an empty directory.
func (localSide) rename(_ context.Context, from, to string) error {
	err := localfs.WithShortPath(from, func(from string) error {
		return localfs.WithShortPath(to, func(to string) error { return unix.Rename(from, to) })
	})
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func (localSide) remove(_ context.Context, name string) error {
	return localfs.WithShortPath(name, os.Remove)
}

// stdioSide is the argument "-". A file with that name in a directory is on another side.
type stdioSide struct {
	localSide // for the methods that only directories need
	in        io.Reader
	out       io.Writer
}

func (stdioSide) isDir(context.Context, string) (bool, error) { return false, nil }

func (s stdioSide) open(context.Context, string) (io.ReadCloser, fileInfo, error) {
	return io.NopCloser(s.in), fileInfo{-1, filePerm}, nil
}

func (s stdioSide) write(_ context.Context, _ string, r io.Reader, _ fileInfo) error {
	_, err := io.Copy(s.out, r)
	return err
}
