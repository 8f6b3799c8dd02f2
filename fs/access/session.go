package access

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
)

// ConfirmSession returns nil if all that f has cached was valid at some moment during the call. A
// gateway calls it once for each request, before it looks at any file.
//
// The cache relies on leases, and they run out by this machine's clock. That clock stands still
// while a virtual machine is paused, and the cluster may have ended the session meanwhile. A
// gateway's session loses leases in no other way. So it is enough to send any call under the
// session, which no cache can answer. If the session has ended, f drops its cache and opens a new
// one.
func ConfirmSession(ctx context.Context, f *vfs.FS) error {
	_, err := f.Getattr(fs.WithoutReadLease(ctx), fs.InoMax)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) { // the latter in a subtree
		return nil
	}
	return fmt.Errorf("confirm the session with the cluster: %w", err)
}
