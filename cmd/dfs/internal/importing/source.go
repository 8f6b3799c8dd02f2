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
	"sync/atomic"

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
	*options
	dir       string // absolute, without symlinks
	root      *os.File
	device    uint64                     // of root
	isInMount bool                       // of dfs
	mounts    map[string]mountpath.Mount // below dir, by their paths from there
	isForRoot bool                       // it is copied to the root of the filesystem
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

func openSource(dir string, isForRoot bool, o *options, r *report) (*source, error) {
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
	s := &source{dir: dir, isInMount: mountpath.MountOf(dir, mounts).DFS, isForRoot: isForRoot, options: o,
		rate: bulk.NewRate(uint64(o.bytesPerSecond)), report: r,
		mounts: map[string]mountpath.Mount{}, linked: map[linkedFile]fs.Ino{}}
	for _, m := range mounts {
		if below, err := filepath.Rel(dir, m.Dir); err == nil && filepath.IsLocal(below) {
			s.mounts[below] = m
		}
	}
	r.source = dir
	if s.root, err = os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0); err != nil {
		return nil, fmt.Errorf("SOURCE must be a directory that you can read: %w", err)
	}
	fd, err := openBelow(int(s.root.Fd()), ".", unix.O_PATH)
	if err != nil {
		s.close()
		return nil, fmt.Errorf("an import needs the system call openat2, which Linux has since 5.6: %w; "+
			"mount SOURCE on a newer machine, for example over NFS with no_root_squash, and import it there", err)
	}
	return s, unix.Close(fd)
}

func (s *source) close() { _ = s.root.Close() } // nothing was written

func (s *source) top() (*treecopy.Entry, error) {
	e := &treecopy.Entry{Origin: "."}
	st, err := statAt(s.root, ".")
	if err == nil {
		s.device = uint64(st.Dev)
		err = s.describe(s.root, ".", &st, e)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.dir, err)
	}
	return e, nil
}

// open opens an entry for reading. If it may, it leaves the time of the last access as it is.
func (s *source) open(e *treecopy.Entry, flags uint64) (*os.File, error) {
	flags |= unix.O_NOCTTY
	fd, err := openBelow(int(s.root.Fd()), e.Origin, flags|unix.O_NOATIME)
	if errors.Is(err, unix.EPERM) {
		fd, err = openBelow(int(s.root.Fd()), e.Origin, flags)
	}
	if err != nil {
		return nil, sourceError{err}
	}
	return os.NewFile(uintptr(fd), e.Origin), nil
}

// openBelow opens a path of any length that leads through no symlink.
func openBelow(dir int, name string, flags uint64) (fd int, err error) {
	if first, rest := localfs.CutLong(name); first != "" {
		if dir, err = openBelow(dir, first, unix.O_PATH|unix.O_DIRECTORY); err != nil {
			return -1, err
		}
		defer unix.Close(dir) // nothing was written
		return openBelow(dir, rest, flags)
	}
	how := &unix.OpenHow{Flags: flags | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_BENEATH}
	err = durable.Uninterrupted(func() (err error) {
		fd, err = unix.Openat2(dir, name, how)
		return err
	})
	return fd, err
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
		return fmt.Errorf("%s is empty; is its disk mounted?", filepath.Join(s.dir, e.Origin))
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
		return sourceError{fmt.Errorf("nothing is deleted there without --allow-empty: %w", err)}
	}
	return nil
}

const pageNames = 1024

// Pages implements treecopy.Tree. An entry that is left out, or cannot be examined, has no type.
// So the target keeps what it has under that name.
func (s *source) Pages(ctx context.Context, dir *treecopy.Entry) iter.Seq2[[]treecopy.Entry, error] {
	return func(yield func([]treecopy.Entry, error) bool) {
		f, err := s.open(dir, unix.O_DIRECTORY)
		if err != nil {
			yield(nil, err)
			return
		}
		defer f.Close() // nothing was written
		for ctx.Err() == nil {
			names, err := f.Readdirnames(pageNames)
			if err != nil {
				if err != io.EOF {
					yield(nil, sourceError{err})
				}
				return
			}
			page, isLast := s.page(f, dir, names), len(names) < pageNames
			if isLast {
				_ = f.Close() // before the walk descends, so that a deep tree needs few descriptors
			}
			if !yield(page, nil) || isLast {
				return
			}
		}
	}
}

func (s *source) page(f *os.File, dir *treecopy.Entry, names []string) []treecopy.Entry {
	slices.Sort(names)
	page := make([]treecopy.Entry, len(names))
	var next atomic.Int64
	var readers sync.WaitGroup
	for range min(s.parallel, len(names)) {
		readers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(names)); i = next.Add(1) - 1 {
				page[i] = s.entry(f, dir, names[i])
			}
		})
	}
	readers.Wait()
	return slices.DeleteFunc(page, func(e treecopy.Entry) bool { return e.Name == "" })
}

// entry examines a name in an open directory. The result has no name if that has been removed since.
func (s *source) entry(f *os.File, dir *treecopy.Entry, name string) treecopy.Entry {
	e := treecopy.Entry{Origin: path.Join(dir.Origin, name)}
	e.Name = s.storedName(dir, name)
	if s.isLeftOutByPath(&e) {
		return e
	}
	st, err := statAt(f, name)
	if err == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR && s.isDirLeftOut(f, &st, &e) {
		return e
	}
	if err == nil {
		err = s.describe(f, name, &st, &e)
	}
	switch {
	case errors.Is(err, unix.ENOENT):
		e.Name = ""
	case err != nil:
		e.Attr = fs.Attr{}
		s.report.say(&s.report.Failed, &e, "cannot be examined: "+err.Error())
	case e.Name != name:
		s.report.note(&e, "is stored as "+e.Name+", because dfs reserves that name")
	}
	return e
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
