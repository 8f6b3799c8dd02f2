// Package raftlog is the Raft log and Raft's stable store, on top of raft-wal.
//
// It adds what raft-wal lacks to notice every loss: a checksum for each entry and value, the index
// of the last synced entry, and a seal for the stable values. It can encrypt the entries.
//
// Caveat: while the node leads, [Log.StoreLogs] returns before commands are synced. See
// [Log.WaitSynced], and DESIGN.md of package storage.
package raftlog
