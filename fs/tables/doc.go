// Package tables checks the table files (.sst) of a Badger database for damage, and rebuilds a
// manifest that lacks some of them.
//
// Badger 4.9.6 has a checksum for each block of a table, but it ignores a mismatch without an error
// or a log line. A Get behaves as if the block did not contain the key, an iterator as if the table
// ended there, and a compaction deletes everything behind the damage. So before a program relies on
// what Badger does not find, or lets it delete anything, it should check the tables. A Guard does
// that for each single read.
//
// The checksums of an encrypted database are themselves encrypted. So its tables can be checked
// only with its key, and it takes as much memory as the largest table has.
//
// Caveat: a table that has passed may become damaged before it is read the next time.
package tables
