package vfs

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
)

// XattrDamaged marks a file whose content a mirror could not copy. Not even root can open such a
// file while its mode is 000. The attribute counts only with that mode, so other files cost no
// look-up, and chmod makes the old content readable.
const XattrDamaged = "trusted.dfs.damaged"

// checkUndamaged returns ErrCorrupt for a file with XattrDamaged.
func (f *FS) checkUndamaged(ctx context.Context, ino fs.Ino) error {
	if f.Squash().On() { // the cluster does not show it the attribute
		return nil
	}
	_, err := f.Getxattr(ctx, ino, XattrDamaged)
	switch {
	case errors.Is(err, fs.ErrNoXattr):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("the mirror lacks the content of this file, which was damaged in its source: %w", fs.ErrCorrupt)
}
