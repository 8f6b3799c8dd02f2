package durable

import (
	"time"

	"golang.org/x/sys/unix"
)

// AwaitFreed returns when DiskSpace shows the space of the files that were deleted on the disk of dir.
// Call it between a deletion and a decision that depends on the free space. On ext4 it returns at once.
// btrfs has to commit a transaction, and XFS takes at least 20 ms.
//
// It reports no error: DiskSpace then shows the space later, and the next write reports a failed disk.
func AwaitFreed(dir string) {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return
	}
	switch disk.Type {
	case unix.BTRFS_SUPER_MAGIC:
		commitBtrfs(dir)
	case unix.XFS_SUPER_MAGIC:
		awaitXFS(dir, disk.Bavail)
	}
}

const (
	xfsPause     = 20 * time.Millisecond
	xfsPausesMax = 100
)

// awaitXFS waits until the number of free blocks stops rising. XFS frees deleted files in the background.
// statfs(2) starts that work, but neither it nor syncfs(2) waits for the end.
func awaitXFS(dir string, freeBlocks uint64) {
	for range xfsPausesMax {
		time.Sleep(xfsPause)
		var disk unix.Statfs_t
		if unix.Statfs(dir, &disk) != nil || disk.Bavail <= freeBlocks {
			return
		}
		freeBlocks = disk.Bavail
	}
}
