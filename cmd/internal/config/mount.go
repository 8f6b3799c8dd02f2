package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"

	"dfs/fs"
)

type Mount struct {
	File string // --config

	Hosts string // the argument NODES; empty: this machine
	Dir   string // the argument DIRECTORY

	Options        []string // -o, as in fstab
	Foreground     bool
	Supervise      bool
	Replace        bool
	LogFile        string
	PIDFile        string
	Metrics        string
	WritePolicy    string
	ReadPolicy     string
	Zone           string
	Subtree        string
	ReadOnly       bool
	DirtyMax       Bytes
	InlineMax      Bytes
	CacheMemory    Bytes
	CacheMetadata  Bytes
	CacheDir       string
	CacheSize      Bytes
	FlushAge       time.Duration
	ConnectTimeout time.Duration
	OpTimeout      time.Duration
	Insecure       bool
	TLS            TLS
	JoinToken      string // or @FILE
	Debug          bool
	Inotify        bool
	SnapshotDirs   bool
	Dirsync        bool
	CloseSync      bool
	BlockDevice    bool
	Hard           bool
	RescueDir      string // or NoRescue

	Trace Trace
	Log   Log
}

func (m *Mount) Register(flags *pflag.FlagSet) {
	flags.StringVar(&m.File, "config", "", "YAML file of options, one \"option: value\" a line")
	flags.StringSliceVarP(&m.Options, "options", "o", nil, "mount options as in fstab: ro, allow_other, …")
	flags.BoolVarP(&m.Foreground, "foreground", "f", false, "stay in the foreground and log to standard error")
	flags.BoolVar(&m.Supervise, "supervise", true,
		"serve the mount by a child process, which is started again after a crash and can be upgraded in place")
	flags.BoolVar(&m.Replace, "replace", false, "if the directory is mounted already, let this program take over "+
		"without unmounting; options that are not given stay as they are")
	flags.StringVar(&m.LogFile, "log-file", "",
		"log file of a mount in the background (default: the journal under systemd, or in /var/log/dfs or ~/.local/state/dfs)")
	flags.StringVar(&m.PIDFile, "pid-file", "", "file for the process id; removed at exit")
	flags.StringVar(&m.Metrics, "metrics", "",
		"HOST:PORT or :PORT (on 127.0.0.1) for Prometheus /metrics, /livez and /readyz (default: none)")
	flags.StringVar(&m.WritePolicy, "write-policy", "weighted",
		"how to choose the nodes that store new data: random, round-robin, weighted or p2c")
	flags.StringVar(&m.ReadPolicy, "read-policy", "p2c",
		"how to choose the replica to read: random, round-robin, weighted or p2c")
	flags.StringVar(&m.Zone, "zone", "",
		"failure domain of this machine, such as a rack; replicas in the same zone are read first")
	flags.StringVar(&m.Subtree, "subtree", "", "mount only this directory, given as a path from the root of the "+
		"filesystem or in another mount (default: the directory that the certificate is restricted to, or the root)")
	flags.BoolVar(&m.ReadOnly, "read-only", false, "mount read-only; the cluster refuses changes by this mount, too")
	m.DirtyMax = dirtyMaxDefault
	flags.Var(&m.DirtyMax, "dirty-max", "most file data to hold in memory before it is flushed")
	m.InlineMax = fs.InlineMax
	flags.Var(&m.InlineMax, "inline-max", "store files of up to this size with the metadata, "+
		"which is faster but takes space on the metadata servers; at most 64KiB")
	m.CacheMemory = cacheMemoryDefault
	flags.Var(&m.CacheMemory, "cache-memory",
		"most file data to keep in memory after reading it; the kernel's page cache comes on top")
	m.CacheMetadata = cacheMetadataDefault
	flags.Var(&m.CacheMetadata, "cache-metadata",
		"most metadata to keep in memory: names, attributes, and where file data is stored")
	flags.StringVar(&m.CacheDir, "cache-dir", "", "keep file data in this directory on a local disk after reading it, "+
		"also for the next mount; the data in it is not encrypted; not used by mounts that are restricted to a directory")
	m.CacheSize = 10 << 30
	flags.Var(&m.CacheSize, "cache-size", "most space that --cache-dir may take; a twentieth of the disk always stays free")
	flags.DurationVar(&m.FlushAge, "flush-age", time.Second, "flush file data when it is this old")
	flags.DurationVar(&m.ConnectTimeout, "connect-timeout", 10*time.Second,
		"give up mounting if no cluster answers within this time")
	flags.DurationVar(&m.OpTimeout, "op-timeout", 30*time.Second,
		"with -o soft, a system call fails (\"No route to host\") if the cluster does not answer within this time")
	flags.BoolVar(&m.Hard, "hard", true,
		"calls wait for the cluster for as long as it takes, and waiting programs can be killed; false is -o soft")
	flags.StringVar(&m.RescueDir, "rescue-dir", "", "directory on a local disk for unsynced files that the mount can no "+
		"longer flush, and that the next mount delivers, or \"none\" "+
		"(default: /var/lib/dfs-rescue for root, ~/.local/state/dfs/rescue for others)")
	flags.BoolVar(&m.Insecure, "insecure", false, "allow unencrypted, unauthenticated traffic beyond loopback")
	m.TLS.register(flags)
	flags.StringVar(&m.JoinToken, "join-token", "", "token from \"dfs join-token --role mount\", or @FILE with the "+
		"token in it: gets this machine's certificate and stores it in --tls-dir; ignored if there already is a valid one")
	flags.BoolVar(&m.Debug, "debug-fuse", false, "log every FUSE request")
	flags.BoolVar(&m.BlockDevice, "block-device", true,
		"as root, mount on an empty loop device (type fuseblk.dfs), so that umount and sync wait for the commit")
	flags.BoolVar(&m.Dirsync, "dirsync", false,
		"commit each change of a directory before its call returns, as an NFS server needs; slower")
	flags.BoolVar(&m.CloseSync, "close-sync", false,
		"close of a written file waits until the file and its name are durable, as on NFS; for imports and uploads")
	flags.BoolVar(&m.SnapshotDirs, "snapshot-dirs", false,
		"give every directory a .snapshots, for all users; a server on the mount then publishes the past of its files")
	flags.BoolVar(&m.Inotify, "inotify", false,
		"report changes by other mounts to programs that use inotify(7); needs root, and not for read-only mounts")
	m.Trace.register(flags)
	m.Log.register(flags)
}

// NoRescue is the value of --rescue-dir with which a mount saves no files.
const NoRescue = "none"

// inlineMaxMax bounds --inline-max: metadata is stored on all voters, and sent in snapshots.
const inlineMaxMax = 64 << 10

// Validate checks the values, without any access to the machine or the network. It also cleans
// Subtree.
func (m *Mount) Validate() error {
	switch {
	case m.Dir == "":
		return usagef("no mount point given")
	case m.DirtyMax < 2*fs.BlobMax:
		return usagef("--dirty-max %s: want at least 8MiB", &m.DirtyMax)
	case m.InlineMax < 1 || m.InlineMax > inlineMaxMax:
		return usagef("--inline-max %s: want 1B to 64KiB", &m.InlineMax)
	case m.CacheMetadata < 1<<20:
		return usagef("--cache-metadata %s: want at least 1MiB", &m.CacheMetadata)
	case m.CacheSize < 64<<20:
		return usagef("--cache-size %s: want at least 64MiB", &m.CacheSize)
	case m.CacheDir != "" && !filepath.IsAbs(m.CacheDir):
		return usagef("--cache-dir %s: want an absolute path", m.CacheDir)
	case m.RescueDir != "" && m.RescueDir != NoRescue && !filepath.IsAbs(m.RescueDir):
		return usagef("--rescue-dir %s: want an absolute path, or %q", m.RescueDir, NoRescue)
	case m.FlushAge <= 0 || m.FlushAge > time.Minute:
		return usagef("--flush-age %s: want up to 1m", m.FlushAge)
	case m.ConnectTimeout <= 0:
		return usagef("--connect-timeout %s: want more than 0s", m.ConnectTimeout)
	case m.OpTimeout < time.Second:
		return usagef("--op-timeout %s: want at least 1s", m.OpTimeout)
	}
	if m.JoinToken != "" && (m.TLS.Dir == "" || m.TLS.CA != "" || m.TLS.Cert != "") {
		return usagef("--join-token needs --tls-dir, the directory for the new certificate, and excludes --tls-ca and --tls-cert")
	}
	if err := CheckPath(m.Subtree); err != nil {
		return usagef("--subtree: %v", err)
	}
	if m.Subtree != "" {
		m.Subtree = CleanPath(m.Subtree)
	}
	return cmp.Or(checkZone(m.Zone), m.TLS.validate(m.Insecure), policy("--write-policy", m.WritePolicy),
		policy("--read-policy", m.ReadPolicy), m.Trace.validate(), m.Log.Validate())
}

// RootRescueDir is the default of --rescue-dir for root.
const RootRescueDir = "/var/lib/dfs-rescue"

// DefaultRescueDirs returns the places for this user, the best first. There are two, because a home
// directory may be missing, or in the mount.
func DefaultRescueDirs() []string {
	second := fmt.Sprintf("/var/tmp/dfs-rescue-%d", os.Geteuid())
	if os.Geteuid() == 0 {
		return []string{RootRescueDir, second}
	}
	if state := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(state) {
		return []string{filepath.Join(state, "dfs", "rescue"), second}
	}
	if home, err := os.UserHomeDir(); err == nil && filepath.IsAbs(home) {
		return []string{filepath.Join(home, ".local", "state", "dfs", "rescue"), second}
	}
	return []string{second}
}
