// Package lease has the rules of both ends of the lease protocol, which decides which mounts may
// cache an inode and which one may change it. The leader's [Table] grants and revokes leases, and
// each mount's [Holder] uses and releases them. DESIGN.md describes the protocol.
//
// An inode has one [Exclusive] lease, or any number of [Shared] ones. Under a shared lease a mount
// may serve reads from its caches. Under an exclusive lease it may also keep changes in memory
// that nobody else has seen.
//
// Both are pure state machines without goroutines, clocks or network. Package raftmeta/leases runs
// the leader's end, and package fs/vfs/cache the mount's end.
package lease

import "dfs/fs"

// Messages of the protocol. They are defined in package fs because they cross the network.
type (
	Mode   = fs.LeaseMode
	Grant  = fs.Lease
	Recall = fs.Revocation
	Ack    = fs.LeaseRelease
)

// The modes, from weak to strong.
const (
	None      = fs.LeaseNone
	Shared    = fs.LeaseShared
	Exclusive = fs.LeaseExclusive
)
