package blob

import (
	"time"

	"dfs/fs"
)

// DiskFailedError is the fs.ErrNotExist of a store that has a failed disk: the blob is on none of the
// working disks, but may return with the failed one. The upkeep replaces such a copy like any other
// missing one. A reader waits for it.
type DiskFailedError struct {
	// Since is when the disk failed; with several, the last one. It is not sent to other machines.
	Since time.Time
}

func (*DiskFailedError) Error() string { return "the blob may be on a disk that has failed" }
func (*DiskFailedError) Unwrap() error { return fs.ErrNotExist }
