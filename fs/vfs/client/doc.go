// Package client is a mount's client of the metadata servers.
//
// It keeps the mount's session alive, and opens the next one when the session is fenced. It serves
// reads of metadata from the cache, and otherwise asks the leader, whose reply brings
// leases and records for the cache. It acquires exclusive leases, and sends transactions until they
// have an outcome.
//
// The client knows nothing of unflushed data: attributes from here lack it. [Hooks] connect it with
// package writeback. DESIGN.md has the life of a session and of a transaction.
package client
