// Package journal collects the operations that a mount has acknowledged and not committed yet.
//
// The unit is a [Batch]: the operations of one transaction, in the order in which the mount has
// applied them to its own records. Package cache fills batches, and package writeback commits them,
// one after the other. See writeback/DESIGN.md, "The journal".
package journal
