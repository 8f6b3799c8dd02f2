// Package fusefs is the FUSE front end: it mounts a [vfs.FS] as a file system of the kernel.
//
// Package dispatch reads the kernel's requests, and go-fuse decodes them. Each request calls one method
// of the type handler, which makes one call of package vfs. Node ids are inode numbers, so there is no
// second tree here. DESIGN.md has a map of the internal packages, and the known limits.
//
// Caveat: a process must never use its own mount. A page fault or a close(2) on it may wait for a
// reply that the stopped process cannot send. Calls into the mount come from a helper process
// ([RunHelper]).
package fusefs
