package blobrpc

import (
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"dfs/blob"
	"dfs/cluster/rpcerr"
	"dfs/fs"
)

// A further detail of the status marks a blob.DiskFailedError. An older version ignores it, and sees
// an fs.ErrNotExist.
const (
	detailDomain     = "dfs.blob"
	diskFailedReason = "DISK_FAILED"
)

// toStatus is rpcerr.ToStatus, and also keeps a blob.DiskFailedError.
func toStatus(err error) error {
	plain := rpcerr.ToStatus(err)
	if !errors.As(err, new(*blob.DiskFailedError)) {
		return plain
	}
	marked, err := status.Convert(plain).WithDetails(&errdetails.ErrorInfo{Domain: detailDomain, Reason: diskFailedReason})
	if err != nil {
		return plain
	}
	return marked.Err()
}

// fromStatus is the inverse of toStatus.
func fromStatus(err error) error {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.Domain == detailDomain && info.Reason == diskFailedReason {
			return &blob.DiskFailedError{}
		}
	}
	return rpcerr.FromStatus(err)
}

// withoutText returns only the kind of an error of Get. The text may contain checksums, which tell
// about other files' bytes.
func withoutText(id fs.BlobID, err error) error {
	kind := fs.FromCode(fs.CodeOf(err))
	if failed, ok := errors.AsType[*blob.DiskFailedError](err); ok {
		kind = failed
	}
	return fmt.Errorf("get blob %s: %w", id, kind)
}
