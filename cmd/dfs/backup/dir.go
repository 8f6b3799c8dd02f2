package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/durable"
)

// tempSuffix is that of files that are being written, or were when the process ended.
const tempSuffix = ".tmp"

// dir stores objects as files in a local directory.
type dir string

func (d dir) String() string { return string(d) }

func (d dir) in(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

func (d dir) lifetime(context.Context, object) (time.Duration, error) { return 0, nil }

func (d dir) put(_ context.Context, name string, content io.Reader) error {
	err := d.write(name, func(f *os.File) error {
		_, err := io.Copy(f, content)
		return err
	})
	if isNoSpace(err) {
		return fmt.Errorf("%w: %w", err, errFull)
	}
	return err
}

// write creates or replaces a file in one step. fill writes its content.
func (d dir) write(name string, fill func(*os.File) error) error {
	path := d.in(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.Remove(path + tempSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path+tempSuffix, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	d.giveToOwner(f, name)
	err = fill(f)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(f.Name()))
	}
	return nil
}

// giveToOwner gives a new file, and the directories above it, to the owner of d. Otherwise one command
// of root would lock out the service that makes the regular backups.
func (d dir) giveToOwner(f *os.File, name string) {
	var top unix.Stat_t
	if os.Geteuid() != 0 || unix.Stat(string(d), &top) != nil || top.Uid == 0 {
		return
	}
	// Errors do not matter: some filesystems have no owners, or take root for another user.
	_ = f.Chown(int(top.Uid), int(top.Gid))
	root, err := os.OpenRoot(string(d))
	if err != nil {
		return
	}
	defer root.Close()
	for above := filepath.Dir(name); above != "."; above = filepath.Dir(above) {
		_ = root.Lchown(above, int(top.Uid), int(top.Gid))
	}
}

func (d dir) get(_ context.Context, name string) (io.ReadCloser, error) { return os.Open(d.in(name)) }

// list sorts the entries of each directory, but not whole paths. That makes no difference, because
// the names in a directory of blobs have the same length, and listBlobs leaves out all others.
func (d dir) list(_ context.Context, below string) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		// The slash makes WalkDir follow a symbolic link.
		err := filepath.WalkDir(d.in(below)+"/", func(path string, e iofs.DirEntry, err error) error {
			switch path {
			case d.in("lost+found"): // a new disk has this directory
				return iofs.SkipDir
			case d.in(lockFile):
				return nil
			}
			var info iofs.FileInfo
			if err == nil && !e.IsDir() {
				info, err = e.Info()
			}
			if errors.Is(err, os.ErrNotExist) || err == nil && e.IsDir() {
				return nil // deleted or renamed meanwhile
			}
			if err != nil {
				return err
			}
			name, err := filepath.Rel(string(d), path)
			if err != nil {
				return err
			}
			if !yield(object{name: filepath.ToSlash(name), size: info.Size(), modified: info.ModTime()}, nil) {
				return iofs.SkipAll
			}
			return nil
		})
		if err != nil {
			yield(object{}, err)
		}
	}
}

// remove also deletes the directories that are empty then.
func (d dir) remove(_ context.Context, name string) error {
	path := d.in(name)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for parent := filepath.Dir(path); strings.HasPrefix(parent, string(d)+"/") &&
		unix.Rmdir(parent) == nil; parent = filepath.Dir(parent) {
		// The directory was empty. os.Remove would also remove a symbolic link to a full one.
	}
	return nil
}

// sync also covers data that a mount or a symbolic link has put on another filesystem.
func (d dir) sync() error {
	var top, below unix.Stat_t
	err := errors.Join(durable.SyncDirs(string(d)), unix.Stat(string(d), &top))
	for _, name := range []string{blobsDir, piecesDir} {
		if err == nil && unix.Stat(d.in(name), &below) == nil && below.Dev != top.Dev {
			err = durable.SyncDirs(d.in(name))
		}
	}
	return err
}
