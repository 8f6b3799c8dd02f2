package files

import (
	"context"
	"io"
	"os"

	"dfs/cmd/dfs/internal/remote"
	"dfs/fs/access"
)

// side is where a command finds files: on this machine, or in the cluster. Its methods may be called
// from any goroutine.
type side interface {
	// show returns a path as the user would type it.
	show(name string) string
	// isDir follows symlinks. It returns false for a path that leads nowhere.
	isDir(ctx context.Context, name string) (bool, error)
	// each calls visit for the entries of a directory, until that fails. It keeps one page in memory.
	each(ctx context.Context, dir string, visit func(dirEntry) error) error
	// dirPerm returns the permissions of a directory.
	dirPerm(ctx context.Context, dir string) (os.FileMode, error)
	open(ctx context.Context, name string) (io.ReadCloser, fileInfo, error)
	// write creates or replaces a file. An existing one keeps its owner, permissions and ACL.
	write(ctx context.Context, name string, r io.Reader, info fileInfo) error
	// mkdir succeeds if the directory exists.
	mkdir(ctx context.Context, name string, perm os.FileMode) error
	readlink(ctx context.Context, name string) (target string, _ error)
	// symlink fails if the name exists.
	symlink(ctx context.Context, target, name string) error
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
	fileInfo
}

type fileInfo struct {
	size int64       // -1: unknown
	perm os.FileMode // for a copy, before the umask
}

// The permissions of a file or directory that has no original.
const (
	filePerm os.FileMode = access.FileMode
	dirPerm  os.FileMode = access.DirMode
)

type entryKind uint8

const (
	kindOther entryKind = iota
	kindFile
	kindDir
	kindLink
)

const (
	stdio      = "-"        // the path of standard input and output
	tempPrefix = ".dfs-cp-" // of incomplete copies
)
