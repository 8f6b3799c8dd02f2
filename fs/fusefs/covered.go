package fusefs

import (
	"fmt"
	"strings"

	"dfs/fs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The mount answers some names in its root itself, and so covers real entries that have them. If
// the root listed such an entry under its own name, a program that copies the tree would get other
// content, and report success. So the listing adds coveredSuffix, and a lookup of that name fails.
const coveredSuffix = " (covered by the mount)"

// goFuseName is a name in the root that go-fuse serves.
const goFuseName = ".go-fuse-epoll-hack"

// covers reports whether the mount itself answers a name in the directory with a node id.
func (f *handler) covers(dir uint64, name string) bool {
	return dir == fuse.FUSE_ROOT_ID && (name == goFuseName || name == fs.StatusDir && f.hasStatusDir)
}

// listedName returns the name that a listing shows for an entry.
func (f *handler) listedName(dir uint64, name string) string {
	if f.covers(dir, name) {
		return name + coveredSuffix
	}
	return name
}

// refuseCovered returns an error for the listed name of a covered entry. It is not ENOENT, for
// which many programs skip an entry.
func (f *handler) refuseCovered(dir uint64, listed string) error {
	if name, ok := strings.CutSuffix(listed, coveredSuffix); ok && f.covers(dir, name) {
		return fmt.Errorf("the mount covers the entry %s: %w", name, fs.ErrPermission)
	}
	return nil
}
