package dirbench

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// treeSizes are the sizes of the files in each directory, bytes. As in a source tree, most files are
// small.
var treeSizes = [...]int{900, 2500, 600, 7000, 3500, 1500, 15_000, 60_000}

// unpack makes a tree as tar does: it creates and writes each file and sets its mode and times.
func (b *bench) unpack(root string) error {
	data := bytes.Repeat([]byte("All work and no play makes Jack a dull boy.\n"), 2000)
	old := time.Now().Add(-time.Hour)
	for i := range b.Files {
		dir := filepath.Join(root, fmt.Sprintf("d%02d", i/len(treeSizes)%20), fmt.Sprintf("d%04d", i/len(treeSizes)))
		if i%len(treeSizes) == 0 {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
		}
		path := filepath.Join(dir, fmt.Sprintf("file%d.txt", i%len(treeSizes)))
		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		copy(data, fmt.Sprintln(i)) // git would store equal files only once
		_, err = f.Write(data[:treeSizes[i%len(treeSizes)]])
		if err = errors.Join(err, f.Chmod(0o644), f.Close(), os.Chtimes(path, old, old)); err != nil {
			return err
		}
	}
	return nil
}

func walk(root string, fn func(path string, e fs.DirEntry) error) error {
	return filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return fn(path, e)
	})
}

// checkTree calls size for each file of the tree, and checks the number of files and their total size.
func (b *bench) checkTree(root string, size func(path string, e fs.DirEntry) (int64, error)) error {
	var files, total, want int64
	err := walk(root, func(path string, e fs.DirEntry) error {
		n, err := size(path, e)
		if e.Type().IsRegular() {
			files, total = files+1, total+n
		}
		return err
	})
	for i := range b.Files {
		want += int64(treeSizes[i%len(treeSizes)])
	}
	return cmp.Or(err, checkCount("files", files, int64(b.Files)), checkCount("bytes", total, want))
}

func listedSize(_ string, e fs.DirEntry) (int64, error) {
	info, err := e.Info()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func readSize(path string, e fs.DirEntry) (int64, error) {
	if !e.Type().IsRegular() {
		return 0, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return io.Copy(io.Discard, f)
}

func (b *bench) tree() error {
	root, n := filepath.Join(b.dir, "tree"), float64(b.Files)
	list := func() error { return b.checkTree(root, listedSize) }
	if err := b.once("unpack", "files/s", n, func() error { return b.unpack(root) }); err != nil {
		return err
	}
	if err := b.once("list", "files/s", n, list); err != nil {
		return err
	}
	if err := b.cool(); err != nil {
		return err
	}
	for _, name := range []string{"read, cold", "read, warm"} {
		if err := b.once(name, "files/s", n, func() error { return b.checkTree(root, readSize) }); err != nil {
			return err
		}
	}
	if err := b.once("copy", "files/s", n, func() error { return run(b.dir, "cp", "-r", "tree", "copy") }); err != nil {
		return err
	}
	return b.once("delete", "files/s", n, func() error { return os.RemoveAll(root) })
}

func run(dir string, argv ...string) error {
	c := exec.Command(argv[0], argv[1:]...)
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", argv, err, bytes.TrimSpace(out))
	}
	return nil
}
