// Package fs defines the types, interfaces and errors that all packages of dfs share. It contains
// no machinery and imports the standard library only.
//
// A cluster of nodes serves one directory tree. The tree's metadata is a state machine that Raft
// replicates; file data is cut into immutable blobs, each stored on several nodes:
//
//	                  operations, in one Tx         Raft
//	program ── mount ───────────────────────▶ leader ────▶ metadata: inodes, dentries,
//	             │                                         extents, blob table, sessions
//	             └────────── blobs ─────────▶ storage nodes
//
// These are the terms, and where they are defined:
//
//   - An inode ([Ino], [Attr]), its names ([Dirent]) and its extended attributes are as in POSIX.
//   - A blob ([BlobID], [BlobInfo]) has at most [BlobMax] bytes and never changes. An [Extent] maps
//     a range of a file to a range of a blob. Package blob stores blobs.
//   - A mount registers with the cluster as a [Session]. The cluster ends ("fences") the session of
//     a mount that does not respond any more, and refuses whatever that mount sends later.
//   - A mount translates system calls to operations ([Op]) and sends them as transactions ([Tx]).
//     Either all operations of a transaction are applied, or none.
//   - A [Lease] is a session's right to cache an inode (shared) or to change it (exclusive). The
//     leader grants leases and revokes them when another session needs the inode.
//
// [Meta] is the interface to the metadata. Errors are the sentinels in errors.go.
package fs
