package treecopy

import (
	"slices"
	"strings"

	"dfs/fs/vfs"
)

// overlayXattrs begin the names with which overlayfs describes the files of its layers.
var overlayXattrs = []string{"trusted.overlay.", "user.overlay.", "user.fuseoverlayfs."}

// privateXattrs begin the names in which filesystems keep their own records.
var privateXattrs = slices.Concat(overlayXattrs, []string{
	"trusted.SGI_", // XFS: each ACL a second time
	// GlusterFS
	"trusted.gfid", "trusted.pgfid.", "trusted.glusterfs.", "trusted.afr.", "trusted.ec.", "trusted.bit-rot.",
	"trusted.distribute.", "user.glusterfs.",
	"trusted.ceph.", "user.ceph.", "user.cephos.", "user.fhgfs", // Ceph and BeeGFS
	"security.evm", // signs the number of the inode
	vfs.XattrImportPrefix,
})

// lustreXattrs are whole names. They are so short that other names may begin with them.
var lustreXattrs = []string{"trusted.lov", "trusted.lma", "trusted.lmv", "trusted.dmv", "trusted.link", "trusted.fid",
	"trusted.som", "trusted.hsm"}

// IsPrivateXattr reports whether an extended attribute is a record of the filesystem that a file
// came from. Imports and restores leave it out. Nothing keeps it up to date in dfs, and it would
// act again when the file returns to such a filesystem.
func IsPrivateXattr(name string) bool {
	return beginsWithAny(name, privateXattrs) || slices.Contains(lustreXattrs, name)
}

// IsOverlayXattr reports whether a private attribute is one of overlayfs. An overlay can have its
// layers in dfs, and then keeps these up to date. So a copy within dfs needs them.
func IsOverlayXattr(name string) bool { return beginsWithAny(name, overlayXattrs) }

func beginsWithAny(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
