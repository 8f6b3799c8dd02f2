// Package badgerstore implements [blob.Store] on one local disk, with Badger. Badger's LSM tree
// holds a small index record for each blob; Badger's value log holds the bytes.
//
// One goroutine, the writer, makes all changes. It combines the requests of concurrent callers into
// one transaction with one sync (group commit), and replies to a caller after that sync. Reads do not
// go through the writer. A second goroutine, the reclaimer, frees the disk space of deleted blobs.
//
// Caveat: Badger crashes the process when the disk is full, returns an empty value for a damaged
// record instead of an error, and reports some failed syncs only in its log. So this package keeps
// free space in reserve, adds its own checksums to all data, and stops the store when Badger logs
// an error. See DESIGN.md.
package badgerstore
