// Package fusefs is the FUSE front end: it mounts a [vfs.FS] as a file system of the kernel.
//
// Package dispatch reads the kernel's requests, and go-fuse decodes them. For each request, go-fuse
// calls one method of [front]. That method makes one call of package vfs, and errno.go translates
// its error. Node ids are inode numbers, so there is no second tree here. The state consists of the
// open file handles and of some facts about the kernel's caches.
//
// Caveat: a process must never use its own mount. A page fault or a close(2) on it may wait for an
// answer that the stopped process cannot give. Calls into the mount come from a helper process
// ([RunHelper]).
//
// DESIGN.md lists all requests and flags, what the kernel caches, and known traps.
package fusefs
