package fs

// Extended attributes that contain POSIX ACLs (acl(5)), in the format of Linux. The state machine
// validates them, keeps the permission bits of the mode equal to the access ACL, and lets new
// inodes inherit the default ACL of their directory.
const (
	XattrACLAccess  = "system.posix_acl_access"
	XattrACLDefault = "system.posix_acl_default" // directories only
)

// IsACL reports whether an extended attribute is an ACL.
func IsACL(name string) bool { return name == XattrACLAccess || name == XattrACLDefault }

// CapabilityXattr is the extended attribute that contains a program's file capabilities; see
// capabilities(7).
const CapabilityXattr = "security.capability"

// XattrRestorePrefix begins the name of an extended attribute of the root for each restore that has
// begun. The value is the number of its work directory, in eight bytes, big-endian.
const XattrRestorePrefix = "trusted.dfs.restore."
