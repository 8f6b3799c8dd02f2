// Package replica keeps several copies of each blob on different nodes. [Set] is the blob.Store
// that spans all nodes; mounts and keepers read and write through it. A [Keeper] runs on each
// storage node and makes the node's store match the replicated metadata, which alone decides
// whether a blob is kept. DESIGN.md lists the rules and why they are safe.
//
// A copy is a blob's bytes on one node. A replica is a copy that the metadata lists. To settle a
// copy is to commit or drop it. A node heals its own copies; the leader repairs those of others.
//
// Caveat: a Set and a Keeper start goroutines, so Close them.
package replica
