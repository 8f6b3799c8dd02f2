package fusefs

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/mountpoint"
	"dfs/fs/spans"
	"dfs/fs/vfs"

	"github.com/google/uuid"
)

// Config configures a mount. Zero values mean the defaults, which the comments name.
type Config struct {
	Dir string  // the mount point, an existing directory
	FS  *vfs.FS // the file system to mount; the caller closes it after the mount has ended

	// Predecessor is an earlier process of the mount. Mount then serves its connection, and mounts nothing.
	// FS must be made by vfs.Continue from its State. Nil: a new mount.
	Predecessor *Predecessor

	ReadOnly   bool // mount read-only
	AllowOther bool // other users may access the mount; without root, /etc/fuse.conf must allow it
	// NoPermissionChecks gives every user all permissions (no default_permissions).
	NoPermissionChecks bool
	// SnapshotDirs gives each directory an fs.SnapshotDir, for all users. A server on the mount then
	// publishes the past of the files that it may write.
	SnapshotDirs bool
	// Mount options suid, dev and noexec; see mount(8). The defaults are nosuid, nodev and exec.
	Suid, Dev, NoExec bool
	// NoAtime and NoDirAtime only appear in /proc/mounts. The configuration of FS decides whether
	// reads are recorded.
	NoAtime, NoDirAtime bool

	FsName  string // first column of df(1); default "dfs"
	Subtype string // the file system type is fuse.Subtype; default "dfs"

	// BlockDevice mounts with the type fuseblk.Subtype if that is possible, which needs root and a loop
	// device. Then umount(2) waits until all changes are committed, and so does sync(2) from Linux 6.18 on.
	BlockDevice bool

	MaxBackground int // concurrent read-ahead requests; default 128
	MaxWrite      int // bytes in one read or write request; default 1 MiB, at least 4 KiB
	// Bytes that the kernel reads ahead; default 4 MiB; negative: unchanged. Needs root.
	ReadAhead int

	// CacheTimeout is how long the kernel may cache names and attributes without a lease. With any
	// other value than 0, the default, programs may miss recent changes of other mounts.
	CacheTimeout time.Duration

	// OldKernel makes the mount use only what Linux 5.15 offers. It is for tests.
	OldKernel bool

	// StatusFiles maps names to functions that return the text of a status file. The files are in
	// the directory fs.StatusDir of the root, with "stats" and SyncFile. A function is called whenever
	// its file is opened, by any goroutine, and must not wait for the cluster. The mount appends its
	// limits and losses to the file "status". Nil: there is no such directory.
	StatusFiles map[string]func() string

	// Helper returns a command that runs RunHelper on its standard input and output. This helper
	// process makes system calls on the mount, which the serving process must not do itself. Nil:
	// if another mount moves the working directory of a program here, ".." still leads to the old
	// parent.
	Helper func() *exec.Cmd
	// HelperOpensHandles says that the helper may open inodes by their numbers. Otherwise it finds
	// moved directories by their paths, and reads nothing ahead.
	HelperOpensHandles bool

	// Inotify enables inotify replay: programs that use inotify(7) are notified of changes by other
	// mounts. It needs Helper. Nil: disabled.
	Inotify *InotifyReplay

	Tracer spans.Tracer // traces requests; nil: no traces
	Debug  bool         // log every request
	Logger *slog.Logger
}

const (
	defaultBackground = 128
	defaultMaxWrite   = 1 << 20
	defaultReadAhead  = 4 << 20
	minWrite          = 4096
	maxBackground     = 1<<16 - 1 // the protocol has 16 bits for it
)

// withDefaults returns c with defaults for zero values, or an error if a value is invalid.
func (c Config) withDefaults() (Config, error) {
	c.FsName, c.Subtype = cmp.Or(c.FsName, "dfs"), cmp.Or(c.Subtype, "dfs")
	c.MaxBackground = cmp.Or(c.MaxBackground, defaultBackground)
	c.MaxWrite = cmp.Or(c.MaxWrite, defaultMaxWrite)
	c.ReadAhead = cmp.Or(c.ReadAhead, defaultReadAhead)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c, c.validate()
}

func (c *Config) validate() error {
	switch {
	case c.Dir == "":
		return fmt.Errorf("the mount point is missing: %w", fs.ErrInvalid)
	case c.FS == nil:
		return fmt.Errorf("the file system to mount is missing: %w", fs.ErrInvalid)
	case c.CacheTimeout < 0:
		return fmt.Errorf("cache timeout %v is negative: %w", c.CacheTimeout, fs.ErrInvalid)
	case c.MaxBackground < 1 || c.MaxBackground > maxBackground:
		return fmt.Errorf("max background %d is not in 1 … %d: %w", c.MaxBackground, maxBackground, fs.ErrInvalid)
	case c.MaxWrite < minWrite:
		return fmt.Errorf("max write %d is below %d: %w", c.MaxWrite, minWrite, fs.ErrInvalid)
	case strings.ContainsAny(c.Subtype, ", \t\n/"):
		return fmt.Errorf("subtype %q contains a comma, a slash or blanks: %w", c.Subtype, fs.ErrInvalid)
	}
	return nil
}

func (c *Config) mountOptions() *mountpoint.Options {
	return &mountpoint.Options{
		FsName: c.FsName, Subtype: c.Subtype, MaxWrite: c.MaxWrite, BlockDevice: c.BlockDevice, Logger: c.Logger,
		ReadOnly: c.ReadOnly, AllowOther: c.AllowOther, NoPermissionChecks: c.NoPermissionChecks,
		Suid: c.Suid, Dev: c.Dev, NoExec: c.NoExec, NoAtime: c.NoAtime, NoDirAtime: c.NoDirAtime,
		UUID: deviceUUID(c.FS.Cluster(), c.FS.Root()),
	}
}

// deviceUUID returns the UUID of a mount's block device. Mounts have the same one if their file
// handles mean the same files. NFS clients keep it in their handles, so the formula must not change.
func deviceUUID(cluster string, root fs.Ino) uuid.UUID {
	return uuid.NewSHA1(uuid.NameSpaceURL, fmt.Appendf(nil, "dfs://%s/%d", cluster, uint64(root)))
}

// RunHelper is the main function of a helper process; see Config.Helper. It reads system calls from
// in, makes them, and writes the results to out, until in ends.
func RunHelper(in io.Reader, out io.Writer) error { return mounthelper.Run(in, out) }

// InotifyReplay configures inotify replay.
type InotifyReplay struct {
	Watcher fs.Watcher // reports the changes of other mounts
}
