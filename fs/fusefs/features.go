package fusefs

import (
	"encoding/binary"
	"strings"
	"unsafe"

	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// capSyncfs is the INIT flag FUSE_HAS_SYNCFS. The kernel offers it only to root.
const capSyncfs = 1 << 43

// minorWithEpoch is the minor version of the protocol in Linux 6.16. Trying the epoch out would unmount the
// filesystems inside a mount that is taken over.
const minorWithEpoch = 44

// LimitPrefix begins the lines of the status file that say what a mount lacks.
const LimitPrefix = "limit: "

// unusedCapabilities returns the flags of INIT that the mount refuses.
func (s *Server) unusedCapabilities() uint64 {
	if s.cfg.OldKernel {
		return fuse.CAP_DIRECT_IO_ALLOW_MMAP | capSyncfs | fuse.CAP_ALLOW_IDMAP
	}
	return 0
}

// mapsIDs reports whether the mount allows id-mapped mounts of itself (FUSE_ALLOW_IDMAP, Linux 6.12). The
// kernel demands that it checks permissions itself. It then names the user only in requests that create an
// inode; see protocol.IDs. So a mount does without if nobody else may use it, or if it must recognize root
// in every request.
func (s *Server) mapsIDs() bool {
	return s.cfg.AllowOther && !s.cfg.NoPermissionChecks && !s.cfg.FS.Squash().On()
}

// detectFeatures is called after INIT, and before any other request is served.
func (s *Server) detectFeatures() protocol.Features {
	flags := s.fuse.Offered() &^ s.unusedCapabilities()
	// No flag says that a fuseblk mount gets SYNCFS. That came with Linux 6.18, as did the notification.
	blockSyncfs := s.point.Block && !s.cfg.OldKernel && s.handler.Device.KnowsPrune()
	minor := binary.NativeEndian.Uint32(s.fuse.Agreed()[unsafe.Offsetof(fuse.InitIn{}.Minor):])
	epoch := !s.cfg.OldKernel && minor >= minorWithEpoch
	stacks := (epoch || s.cfg.Helper != nil) && procfs.StacksTellRenames("/proc")
	return protocol.Features{
		Epoch:     epoch,
		MapDirect: flags&fuse.CAP_DIRECT_IO_ALLOW_MMAP != 0,
		Syncfs:    flags&capSyncfs != 0 || blockSyncfs,
		Stacks:    s.cfg.Helper != nil && stacks,
		Walks:     stacks,
		ReadAhead: s.cfg.ReadAhead < 0 || s.point.SetReadAhead(s.cfg.ReadAhead),
	}
}

// limits describes what this mount lacks or does more slowly, and why.
func (s *Server) limits() (list []string) {
	can := s.handler.Can
	for _, l := range []struct {
		applies bool
		text    string
	}{
		{!can.Syncfs, "sync and sync -f do not reach this mount, because the kernel does not pass them on " +
			"(Linux 6.18 does, for root with a loop device); use dfs sync DIR"},
		{!s.point.Block, "without root and a loop device, umount waits for the commit only if the package's helper is " +
			"installed, and fusermount3 -u never does; run dfs sync DIR before"},
		{!can.Epoch, "the kernel caches no names, so work on many files is several times slower; Linux 6.16 caches them"},
		{can.Epoch && !s.handler.ACL, "the kernel caches no names because it checks no permissions, so work on many " +
			"files is slower"},
		{s.handler.CachesNames() && !can.Walks, "the kernel caches names only briefly, because this process cannot read " +
			"kernel stacks"},
		{can.LateWriteBack(), "only one mount at a time may store to a shared mapping of a file (SQLite in WAL mode), " +
			"and its locks fail while another mount has that file open; Linux 6.16 allows several"},
		{!can.MapDirect, "mmap with MAP_SHARED fails with ENODEV on a file that was opened with O_RDWR and O_APPEND; " +
			"Linux 6.6 allows it"},
		{!s.cfg.HelperOpensHandles, "without root and CAP_DAC_READ_SEARCH, files that are read at random are " +
			"not read ahead, and inotify sees no other mount"},
		{s.cfg.Helper != nil && !can.Stacks, "renaming a directory that another mount has just moved may fail with " +
			"ESTALE, because this kernel's stacks cannot be read or lack link_path_walk"},
		{s.cfg.FS.Squash().On(), "the certificate has " + s.cfg.FS.Squash().String() + ", so root has no privileges, " +
			"inotify sees no other mount, and ids cannot be mapped"},
		{!can.ReadAhead, "large files are read more slowly, because only root with a writable /sys can raise the read-ahead"},
	} {
		if l.applies {
			list = append(list, l.text)
		}
	}
	return list
}

func describeLimits(limits []string) string {
	var text strings.Builder
	for _, l := range limits {
		text.WriteString(LimitPrefix + l + "\n")
	}
	return text.String()
}
