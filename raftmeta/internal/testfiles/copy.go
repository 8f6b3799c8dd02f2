// Package testfiles copies the files of a node for tests of crashes.
package testfiles

import (
	"errors"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// CopyDir copies a directory that may be in use. It leaves out files that are deleted meanwhile.
func CopyDir(t *testing.T, from string) string {
	t.Helper()
	to := t.TempDir()
	err := filepath.WalkDir(from, func(path string, d iofs.DirEntry, err error) error {
		if errors.Is(err, iofs.ErrNotExist) {
			return nil
		}
		rel, _ := filepath.Rel(from, path) // cannot fail: path begins with from
		if err != nil || d.IsDir() {
			return errors.Join(err, os.MkdirAll(filepath.Join(to, rel), 0o700))
		}
		if err := copyFile(path, filepath.Join(to, rel)); !errors.Is(err, iofs.ErrNotExist) {
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// copyFile skips the holes of a file. Badger's files and the space reserve consist mostly of holes.
func copyFile(from, to string) (err error) {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	size, err := source.Seek(0, io.SeekEnd)
	if err == nil {
		err = target.Truncate(size)
	}
	for begin, end := int64(0), int64(0); err == nil; {
		if begin, err = source.Seek(end, unix.SEEK_DATA); err == nil {
			end, err = source.Seek(begin, unix.SEEK_HOLE)
		}
		if err == nil {
			_, err = io.Copy(io.NewOffsetWriter(target, begin), io.NewSectionReader(source, begin, end-begin))
		}
	}
	if errors.Is(err, unix.ENXIO) { // there is no more data
		return nil
	}
	return err
}
