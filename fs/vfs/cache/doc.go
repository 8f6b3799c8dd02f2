// Package cache has the leases of a mount, and copies of the metadata records that they cover.
//
// A record is an entry of the leader's database: the attributes of an inode, a name in a directory,
// an extended attribute, an extent. The mount reads its records for as long as their lease is
// valid. Under exclusive leases it also changes them, by the leader's own rules ([Cache.Apply]).
// Before a lease is released, the cache forgets its records, and has the front end's cache
// ([Kernel]) drop what it has learned from them.
//
// The cache makes no calls to the cluster. Package client brings the leader's replies ([Reply]),
// and package writeback flushes what is needed before a lease is released ([Hooks]). DESIGN.md has
// the states and the invariants.
package cache
