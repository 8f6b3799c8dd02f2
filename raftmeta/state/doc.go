// Package state is the replicated metadata of the cluster: a deterministic state machine.
//
// All metadata lies in one ordered key-value map, a [KV]. [Apply] executes one command on it,
// completely or not at all, and returns an [Reply]. A [View] reads the map. There are no clocks,
// random numbers, goroutines or other inputs, so equal sequences of commands produce equal maps on
// every node. [Digest] compares two maps, and [Check] verifies one. The POSIX rules of every fs.Op
// are implemented here and nowhere else.
//
// Caveat: a refused command and an error are different things. A refusal is part of the [Reply].
// An error of Apply means that the store is broken, or that the command comes from a newer version:
// the map must then be discarded and the node must stop.
//
// DESIGN.md describes the keys, the invariants, and the life cycle of blobs, orphans and stored
// results.
package state
