package importing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/localfs"
	"dfs/cmd/internal/mountpath"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
)

// source is a directory of this machine. It implements treecopy.Files. The Origin of its entries is
// their path from that directory.
//
// The tree's users may change it meanwhile, and root reads it. So no path is followed through a symlink.
type source struct {
	dir       string // absolute, without symlinks
	root      *os.File
	isInMount bool     // of dfs
	mounts    []string // of dfs below dir, from dir
	isForRoot bool     // it is copied to the root of the filesystem
	parallel  int
	rate      *bulk.Rate
	report    *report
	cluster   *vfs.FS

	mu     sync.Mutex
	linked map[linkedFile]fs.Ino
}

// linkedFile identifies a file with several names. The number of a removed file may be given to another
// one during the walk, and then the size or the time differs.
type linkedFile struct {
	device, inode uint64
	size          int64
	mtime         unix.Timespec
}

// sourceError is an error of the source. It concerns one entry.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

func openSource(dir string, isForRoot bool, parallel int, rate *bulk.Rate, r *report) (*source, error) {
	if err := localfs.CheckMounted(dir); err != nil {
		return nil, err
	}
	_, err := os.Stat(dir) // Abs makes something of any path
	if err == nil {
		dir, err = localfs.Abs(dir)
	}
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("SOURCE: %w", err)
	}
	mounts, err := paths.ReadMounts()
	if err != nil {
		return nil, err
	}
	s := &source{dir: dir, isInMount: mountpath.MountOf(dir, mounts).DFS, isForRoot: isForRoot, parallel: parallel,
		rate: rate, report: r, linked: map[linkedFile]fs.Ino{}}
	for _, m := range mounts {
		if below, err := filepath.Rel(dir, m.Dir); m.DFS && err == nil && filepath.IsLocal(below) {
			s.mounts = append(s.mounts, below)
		}
	}
	r.source = dir
	if s.root, err = os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0); err != nil {
		return nil, fmt.Errorf("SOURCE must be a directory that you can read: %w", err)
	}
	return s, nil
}

func (s *source) close() { _ = s.root.Close() } // nothing was written

func (s *source) top() (*treecopy.Entry, error) {
	e := &treecopy.Entry{Origin: "."}
	if err := s.describe(s.root, ".", e); err != nil {
		return nil, fmt.Errorf("%s: %w", s.dir, err)
	}
	return e, nil
}

// open opens an entry for reading. If it may, it leaves the time of the last access as it is.
func (s *source) open(e *treecopy.Entry, flags uint64) (*os.File, error) {
	how := &unix.OpenHow{Flags: flags | unix.O_CLOEXEC | unix.O_NOATIME | unix.O_NOCTTY,
		Resolve: unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_BENEATH}
	var fd int
	try := func() (err error) {
		fd, err = unix.Openat2(int(s.root.Fd()), e.Origin, how)
		return err
	}
	err := durable.Uninterrupted(try)
	if errors.Is(err, unix.EPERM) {
		how.Flags &^= unix.O_NOATIME
		err = durable.Uninterrupted(try)
	}
	if err != nil {
		return nil, sourceError{err}
	}
	return os.NewFile(uintptr(fd), filepath.Join(s.dir, e.Origin)), nil
}

// checkPresent returns an error if a directory looks like the place where a disk should be.
func (s *source) checkPresent(e *treecopy.Entry) error {
	dir, err := s.open(e, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close() // nothing was written
	names, err := dir.Readdirnames(2)
	if err == io.EOF || slices.Equal(names, []string{"lost+found"}) {
		return fmt.Errorf("%s is empty; is its disk mounted?", dir.Name())
	}
	return err
}

// checkMounted returns an error if a directory of the source may lack the disk that belongs there. Datasets
// of ZFS, for example, are not in fstab.
func (s *source) checkMounted(dir *treecopy.Entry, mayBeEmpty bool) error {
	if err := localfs.CheckMounted(filepath.Join(s.dir, dir.Origin)); err != nil {
		return sourceError{fmt.Errorf("nothing is deleted there: %w", err)}
	}
	if err := s.checkPresent(dir); err != nil && !mayBeEmpty {
		return sourceError{fmt.Errorf("nothing is deleted there without --force: %w", err)}
	}
	return nil
}

const pageNames = 1024

// Pages implements treecopy.Tree. An entry that cannot be examined is left out, and makes the listing
// fail at its end. So nothing is deleted in that directory.
func (s *source) Pages(ctx context.Context, dir *treecopy.Entry) iter.Seq2[[]treecopy.Entry, error] {
	return func(yield func([]treecopy.Entry, error) bool) {
		f, err := s.open(dir, unix.O_DIRECTORY)
		if err != nil {
			yield(nil, err)
			return
		}
		defer f.Close() // nothing was written
		var failure error
		for ctx.Err() == nil {
			names, err := f.Readdirnames(pageNames)
			if err != nil {
				if err != io.EOF {
					failure = err
				}
				break
			}
			page, err := s.page(f, dir, names)
			if failure == nil {
				failure = err
			}
			if !yield(page, nil) {
				return
			}
		}
		if failure != nil {
			yield(nil, sourceError{failure})
		}
	}
}

func (s *source) page(f *os.File, dir *treecopy.Entry, names []string) ([]treecopy.Entry, error) {
	slices.Sort(names)
	page := make([]treecopy.Entry, len(names))
	var reads errgroup.Group
	reads.SetLimit(s.parallel)
	for i, name := range names {
		e := &page[i]
		e.Name, e.Origin = s.storedName(dir, name), path.Join(dir.Origin, name)
		if slices.Contains(s.mounts, e.Origin) {
			s.report.note(e, "is left out, because it is a mount of dfs")
			continue
		}
		reads.Go(func() error {
			switch err := s.describe(f, name, e); {
			case err == nil && e.Name != name:
				s.report.note(e, "is stored as "+e.Name+", because dfs reserves that name")
			case err != nil:
				e.Name = ""
				if !errors.Is(err, unix.ENOENT) { // otherwise it has been removed since
					return fmt.Errorf("examine %q: %w", name, err)
				}
			}
			return nil
		})
	}
	err := reads.Wait()
	return slices.DeleteFunc(page, func(e treecopy.Entry) bool { return e.Name == "" }), err
}

// renamedSuffix is added to the names that dfs reserves. A name that could be the result of that gets
// it, too, so no two names collide.
const renamedSuffix = ".imported"

func (s *source) storedName(dir *treecopy.Entry, name string) string {
	stem := name
	for strings.HasSuffix(stem, renamedSuffix) {
		stem = strings.TrimSuffix(stem, renamedSuffix)
	}
	if stem == fs.SnapshotDir || stem == fs.StatusDir && s.isForRoot && dir.Origin == "." {
		return name + renamedSuffix
	}
	return name
}
