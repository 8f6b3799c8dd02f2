package rescuedir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs/mounttable"
)

const (
	// symlinksMax is the kernel's limit for one path.
	symlinksMax = 40
	// overheadBytes is what a Job may need besides its data: a block for each file of a full journal,
	// directories and lists.
	overheadBytes = 64 << 20
)

// createRoot makes the directory of the job, in the first of Dirs that works.
func (j *Job) createRoot() (string, error) {
	var errs []error
	for _, dir := range j.Dirs {
		path, err := j.createRootIn(dir)
		if err == nil {
			return path, nil
		}
		errs = append(errs, fmt.Errorf("rescue directory %s: %w", dir, err))
	}
	return "", errors.Join(errs...)
}

// HasRoom reports whether a Job with these Dirs and Mount could save so many bytes of data now.
func HasRoom(dirs []string, mount string, bytes int64) bool {
	for _, dir := range dirs {
		parent, err := openParent(dir, mount)
		if err != nil {
			continue
		}
		defer parent.Close()
		if unix.Access(parent.Name(), unix.W_OK) == nil {
			return freeBytes(parent) > 2*uint64(bytes)+overheadBytes // the log and the copies
		}
	}
	return false
}

// openParent opens one of Job.Dirs, which it creates if it must.
func openParent(dir, mount string) (*os.Root, error) {
	dir, err := ResolveLocal(dir, mount)
	if err == nil {
		err = createDirs(dir)
	}
	if err != nil {
		return nil, err
	}
	parent, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	if err := checkTrusted(parent); err != nil {
		return nil, errors.Join(err, parent.Close())
	}
	return parent, nil
}

func (j *Job) createRootIn(dir string) (string, error) {
	parent, err := openParent(dir, j.Mount)
	if err != nil {
		return "", err
	}
	defer parent.Close()
	name := j.Time.UTC().Format("2006-01-02T15-04-05Z-") + strings.ToLower(rand.Text()[:8])
	// Other users stay out. A directory in the mount may keep an owner from a file, now or later.
	if err := parent.Mkdir(name, 0o700); err != nil {
		return "", err
	}
	return filepath.Join(parent.Name(), name), errors.Join(parent.Chmod(name, 0o700), syncPath(parent, "."))
}

// sharedMode is the mode of the directories above those of jobs. They show only times. Without
// root, all files stay with the user of the process.
func sharedMode() os.FileMode {
	if os.Geteuid() == 0 {
		return 0o755
	}
	return 0o700
}

// createDirs is os.MkdirAll that ignores the umask, and makes the new directories durable.
func createDirs(dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := createDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	parent, err := os.OpenRoot(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer parent.Close()
	name := filepath.Base(dir)
	if err := parent.Mkdir(name, 0o700); errors.Is(err, os.ErrExist) { // another mount was faster
		return nil
	} else if err != nil {
		return err
	}
	made, err := parent.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer made.Close()
	if isEntry(parent, name, made) {
		err = made.Chmod(sharedMode())
	}
	return errors.Join(err, syncPath(parent, "."))
}

// isEntry reports whether a file that was opened by a name is that entry itself, and not the
// target of a symlink.
func isEntry(parent *os.Root, name string, file *os.File) bool {
	entry, err := parent.Lstat(name)
	if err != nil {
		return false
	}
	opened, err := file.Stat()
	return err == nil && os.SameFile(entry, opened)
}

// checkTrusted returns an error if another user could replace what this process makes in dir.
func checkTrusted(dir *os.Root) error {
	info, err := dir.Stat(".")
	if err != nil {
		return err
	}
	if !isOursOrRoots(info) {
		return errors.New("it belongs to another user")
	}
	if info.Mode()&0o022 != 0 && info.Mode()&os.ModeSticky == 0 && os.Geteuid() == 0 {
		return errors.New("other users may change it: chmod go-w")
	}
	return nil
}

func isOursOrRoots(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
}

// ResolveLocal returns an absolute path without its symlinks. The path need not exist. It returns
// an error if the path leads through mountPoint or through any dfs mount, and does not touch such a
// mount: that would wait for the cluster. It also refuses a symlink of another user than root.
func ResolveLocal(dir, mountPoint string) (string, error) {
	mounts := dfsMountPoints()
	if mountPoint != "" {
		mounts = append(mounts, filepath.Clean(mountPoint))
	}
	at, rest := "/", strings.Split(dir, "/")
	for links := 0; len(rest) > 0; {
		at, rest = filepath.Join(at, rest[0]), rest[1:]
		if slices.Contains(mounts, at) {
			return "", fmt.Errorf("it is in the dfs mount at %s, and not on a local disk", at)
		}
		target, err := os.Readlink(at)
		if err != nil { // it is no symlink, or making the directory will fail
			continue
		}
		if info, err := os.Lstat(at); err != nil || !isOursOrRoots(info) {
			return "", fmt.Errorf("%s is a symlink of another user", at)
		}
		if links++; links > symlinksMax {
			return "", syscall.ELOOP
		}
		if at = filepath.Dir(at); filepath.IsAbs(target) {
			at = "/"
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return at, nil
}

// dfsMountPoints returns the mount points of all dfs mounts; none if /proc is missing.
func dfsMountPoints() (dirs []string) {
	all, _ := mounttable.Read(mounttable.Self)
	for _, m := range all {
		if m.IsDFS() {
			dirs = append(dirs, m.Mountpoint)
		}
	}
	return dirs
}

// freeBytes returns the free space of the disk with root; 0 if that is not known.
func freeBytes(root *os.Root) uint64 {
	dir, err := root.Open(".")
	if err != nil {
		return 0
	}
	defer dir.Close()
	var stat unix.Statfs_t
	if unix.Fstatfs(int(dir.Fd()), &stat) != nil {
		return 0
	}
	return stat.Bavail * uint64(stat.Frsize)
}
