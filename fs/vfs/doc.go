// Package vfs is the engine of one mount: POSIX file semantics over an [fs.Meta], the metadata, and
// a store of blobs, the data.
//
// A mount that has exclusive leases changes names and attributes in its own copy of the records,
// and commits these operations later, in order, as a journal. Other changes are decided by the
// leader. Written data stays in memory until a flush. The flush stores it on storage nodes, as
// blobs, and then one transaction maps the blobs into their files. Reads use data in memory first,
// then the blobs. All this belongs to a session, which the mount keeps alive. If the session ends,
// what was not flushed is lost, and programs get an error.
//
// Front ends (FUSE, REST) use [FS], [Handle] and [DirHandle]. Errors wrap those of package fs. A
// front end may cache a reply only for as long as the reply says, and must drop it when [Kernel]
// is called. DESIGN.md has the map of the packages below this one, which do the work.
package vfs
