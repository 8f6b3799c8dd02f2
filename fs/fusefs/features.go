package fusefs

import (
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// capSyncfs is the INIT flag FUSE_HAS_SYNCFS. The kernel offers it only to root.
const capSyncfs = 1 << 43

// LimitPrefix begins the lines of the status file that say what a mount lacks.
const LimitPrefix = "limit: "

// features says what the kernel can do for this mount. The mount takes them from the flags of INIT,
// or tries them out. It never looks at the kernel's version, because distributions backport.
type features struct {
	epoch     bool // the kernel can invalidate all names at once (FUSE_NOTIFY_INC_EPOCH)
	mapDirect bool // programs can map a handle that bypasses the page cache
	syncfs    bool // sync(2) and syncfs(2) reach the mount
	stacks    bool // holdsRenameLocks works
	readAhead bool // the kernel reads as far ahead as configured
}

var allFeatures = features{epoch: true, mapDirect: true, syncfs: true, stacks: true, readAhead: true}

// lateWriteBack reports whether the kernel may send pages of a shared mapping after it has dropped
// them. No flag tells, but Linux 6.16 ended that and introduced the epoch.
func (f features) lateWriteBack() bool { return !f.epoch }

// unusedCapabilities returns the flags of INIT that the mount refuses.
func (s *Server) unusedCapabilities() uint64 {
	if s.cfg.OldKernel {
		return fuse.CAP_DIRECT_IO_ALLOW_MMAP | capSyncfs
	}
	return 0
}

// detectFeatures is called after INIT, and before any other request is served.
func (s *Server) detectFeatures() features {
	flags := s.fuse.Offered() &^ s.unusedCapabilities()
	// No flag says that a fuseblk mount gets SYNCFS. That came with Linux 6.18, as did the notification.
	blockSyncfs := s.block && !s.cfg.OldKernel && s.dev.knowsPrune()
	return features{
		epoch:     !s.cfg.OldKernel && s.dev.incEpoch() == nil,
		mapDirect: flags&fuse.CAP_DIRECT_IO_ALLOW_MMAP != 0,
		syncfs:    flags&capSyncfs != 0 || blockSyncfs,
		stacks:    s.cfg.Helper != nil && stacksTellRenames("/proc"),
		readAhead: s.setReadAhead(),
	}
}

// limits describes what this mount lacks or does more slowly, and why.
func (s *Server) limits() (list []string) {
	can := s.front.can
	for _, l := range []struct {
		applies bool
		text    string
	}{
		{!can.syncfs, "sync and sync -f do not reach this mount, because the kernel does not pass them on " +
			"(Linux 6.18 does, for root with a loop device); use dfs sync DIR"},
		{!s.block, "without root and a loop device, umount waits for the commit only if the package's helper is " +
			"installed, and fusermount3 -u never does; run dfs sync DIR before"},
		{!can.epoch, "the kernel caches no names, so work on many files is several times slower; Linux 6.16 caches them"},
		{can.lateWriteBack(), "only one mount at a time may store to a shared mapping of a file (SQLite in WAL mode), " +
			"and its locks fail while another mount has that file open; Linux 6.16 allows several"},
		{!can.mapDirect, "mmap with MAP_SHARED fails with ENODEV on a file that was opened with O_RDWR and O_APPEND; " +
			"Linux 6.6 allows it"},
		{s.cfg.Helper == nil, `without root, ".." leads to the old parent after another mount has moved the working ` +
			"directory, files that are read at random are not read ahead, and inotify sees no other mount"},
		{s.cfg.Helper != nil && !can.stacks, "renaming a directory that another mount has just moved may fail with " +
			"ESTALE, because this kernel's stacks cannot be read or lack link_path_walk"},
		{!can.readAhead, "large files are read more slowly, because only root with a writable /sys can raise the read-ahead"},
	} {
		if l.applies {
			list = append(list, l.text)
		}
	}
	return list
}

// describeLimits returns the lines for the status file.
func describeLimits(limits []string) string {
	var text strings.Builder
	for _, l := range limits {
		text.WriteString(LimitPrefix + l + "\n")
	}
	return text.String()
}
