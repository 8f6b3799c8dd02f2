// Package machine is Raft's FSM. It decodes committed entries, applies them with package state,
// writes the result in groups, and takes and restores Raft's snapshots. Followers apply entries a
// little later than Raft passes them on, so only Progress tells what has been applied.
package machine

import "dfs/raftmeta/storage"

// Read runs fn on the state that this node has applied. The view is valid until fn returns.
func Read(db *storage.StateDB, fn func(*storage.ReadView) error) error {
	view, err := db.Read()
	if err != nil {
		return err
	}
	defer view.Close()
	return fn(view)
}

// Level returns the feature level of the state. state.ErrTooOld: this version of dfs does not know
// that level.
func Level(db *storage.StateDB) (level uint64, err error) {
	err = Read(db, func(v *storage.ReadView) error {
		level, err = v.Level()
		return err
	})
	return level, err
}
