// Package statedb keeps the state of the metadata in a Badger database.
//
// The state after log entry n is written at Badger's timestamp n, so a [ReadView] is a transaction at
// that timestamp. Writes are not synced: the state is a cache of the newest snapshot and the log.
//
// Caveat: Badger hides damage, so every read and value is verified here. A damaged state stops the
// node, and the next start rebuilds it. See DESIGN.md of package storage.
package statedb
