// Package raftmeta runs one node of the replicated metadata.
//
// A [Node] keeps the Raft log, the state (a database to which every node applies the same log
// entries in the same order) and snapshots. It proposes commands to Raft, serves linearizable
// reads and manages the members and voters. While it leads, package leader serves the mounts on it.
//
// [Node] implements fs.Meta, fs.Admin and fs.Membership. Caveat: when its log or its state fails, a
// Node stops, and [Node.Failed] returns the reason. DESIGN.md describes states, invariants and
// locks.
package raftmeta
