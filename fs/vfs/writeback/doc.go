// Package writeback keeps a mount's changes in memory, and makes them durable later.
//
// A change of names or attributes is applied to the cache and added to the journal, if the mount
// has the leases for that ([Writer.Do]). Written data stays with its [Inode]. A flush packs
// operations and data into jobs. Each job stores its blob on storage nodes, and then commits one
// transaction. That happens after a second, at fsync, when memory is short, and before a lease is
// released.
//
// A call that has returned may still fail in its flush, for example because the session was fenced.
// Such late errors are kept in the Inode until a handle reports them. DESIGN.md has the states and
// the invariants.
package writeback
