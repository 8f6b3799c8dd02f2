// Package writeback buffers a mount's changes in memory, and makes them durable later.
//
// If the mount has the exclusive leases, [Writer.Do] applies a metadata operation to the cache and
// adds it to the journal. Written data is dirty, and stays with its [Inode]. A flush packs
// operations and data into flushes. A flush stores its blob on storage nodes, and then commits one
// transaction. Flushes start after a second, at fsync, when memory is short, and before a lease is
// released. Unflushed means dirty or in flight.
//
// A call that has returned may still fail in its flush, for example because the session was fenced.
// Package losses keeps such a late error until it is reported. DESIGN.md has the invariants.
package writeback
