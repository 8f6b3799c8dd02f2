package durable

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// BtrfsInSys returns the directory in /sys that describes the filesystem of dir, if that is btrfs.
func BtrfsInSys(dir string) (path string, ok bool) {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil || disk.Type != unix.BTRFS_SUPER_MAGIC {
		return "", false
	}
	f, err := os.Open(dir)
	if err != nil {
		return "", false
	}
	defer f.Close() // it is only read

	const request = 0x8400941f // BTRFS_IOC_FS_INFO of linux/btrfs.h; it needs no privileges
	var info struct {
		_  [2]uint64
		id [16]byte
		_  [992]byte
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(&info)))
	id := info.id[:]
	return fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), errno == 0
}

// promisedByBtrfs returns the bytes that btrfs has promised to dirty pages and to running calls of
// fallocate(2). statfs(2) still shows them as free, unlike on ext4 and XFS. It returns 0 if /sys
// does not tell.
func promisedByBtrfs(dir string) uint64 {
	inSys, ok := BtrfsInSys(dir)
	if !ok {
		return 0
	}
	text, err := os.ReadFile(inSys + "/allocation/data/bytes_may_use")
	if err != nil {
		return 0
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// BTRFS_IOC_START_SYNC and BTRFS_IOC_WAIT_SYNC of linux/btrfs.h. Without an argument, they mean the
// current transaction. They need no privileges.
const (
	btrfsStartSync = 0x80089418
	btrfsWaitSync  = 0x40089416
)

// commitBtrfs commits the current transaction, which btrfs would do within 30 s. syncfs(2) does
// that too, but first writes the dirty pages of all other programs.
func commitBtrfs(dir string) {
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close() // it is only read
	if unix.IoctlSetInt(int(f.Fd()), btrfsStartSync, 0) == nil {
		_ = unix.IoctlSetInt(int(f.Fd()), btrfsWaitSync, 0) // see AwaitFreed
	}
}
