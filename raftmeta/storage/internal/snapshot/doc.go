// Package snapshot stores Raft's snapshots, and defines their content, the dump. Backups contain
// dumps, too.
//
// A [Store] adds to hashicorp/raft's files a checksum of their description, encryption, and a check
// of the free space.
package snapshot
