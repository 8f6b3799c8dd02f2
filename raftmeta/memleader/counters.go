package memleader

import (
	"expvar"

	"dfs/raftmeta/state"
)

// These count the work of all clusters in the process. Package test/costs reads them.
var (
	logEntries  = expvar.NewInt("memleader.logEntries")
	logBytes    = expvar.NewInt("memleader.logBytes")
	keysRead    = expvar.NewInt("memleader.keysRead")
	keysWritten = expvar.NewInt("memleader.keysWritten")
)

// countedKV counts the keys that the leader and the state machine use.
type countedKV struct{ kv *state.Memory }

func (c countedKV) Get(key []byte) ([]byte, error) {
	keysRead.Add(1)
	return c.kv.Get(key)
}

// Scan counts the seek as one key, because an empty range is not free.
func (c countedKV) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	keysRead.Add(1)
	return c.kv.Scan(from, to, func(key, value []byte) bool {
		keysRead.Add(1)
		return fn(key, value)
	})
}

func (c countedKV) Set(key, value []byte) error {
	keysWritten.Add(1)
	return c.kv.Set(key, value)
}

func (c countedKV) Delete(key []byte) error {
	keysWritten.Add(1)
	return c.kv.Delete(key)
}
