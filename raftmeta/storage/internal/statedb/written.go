package statedb

import "runtime/debug"

// ScanWrittenAfter is Scan for the keys that log entries after index have written. Badger leaves
// out the tables without such keys. After a restore or a compaction of the state, all keys count as
// written then.
//
// It may miss the keys of a damaged block: to verify that, it would have to read all tables in the
// range.
func (r *txnReader) ScanWrittenAfter(index uint64, from, to []byte, fn func(key, value []byte) bool) (err error) {
	begin, end := stateKey(from), stateKey(to)
	o := cursorOptions(commonPrefix(begin, end))
	o.SinceTs = index
	c := &cursor{it: r.txn.NewIterator(o), prefix: o.Prefix, at: r.txn.ReadTs()}
	defer c.it.Close()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // a bad sector in a mapped table
	defer func() {
		if panicked := recover(); panicked != nil {
			c.check = r.check
			err = c.finish(panicked, err, end)
		}
	}()
	for c.seek(begin); c.skipDeleted(end); c.skipKey() {
		if more, err := r.visit(c.it.Item(), fn); err != nil || !more {
			return err
		}
	}
	return nil
}
