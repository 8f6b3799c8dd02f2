package statedb

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/tables"
)

// MarkDamaged marks the state as damaged and stops the node. When the node is started again, it
// rebuilds the state from the snapshot and the log. Any goroutine may call MarkDamaged, repeatedly.
func (s *StateDB) MarkDamaged(cause error) {
	s.mu.Lock()
	d := s.live
	s.mu.Unlock()
	if d != nil {
		s.markDamaged(d, cause)
	}
}

// markDamaged is MarkDamaged for a database that may have been replaced. The caller must not hold
// mu or currentMu.
//
// The error that it passes to s.fail is not ErrCorrupt. That would tell the operator to delete the
// metadata directory, but here a restart is enough.
func (s *StateDB) markDamaged(d *database, cause error) {
	if d.damaged.Swap(true) || !d.opened.Load() {
		return // already marked, or still in openDB, which returns an error
	}
	what := "is damaged"
	if e := fs.AsSystemError(cause); e != nil {
		what, cause = "could not be written or read", e
	}
	err := fmt.Errorf("the state on this node's disk %s (%v); nothing is lost: start the node again, and the state is rebuilt "+
		"from the snapshot and the log: %w", what, cause, fs.ErrUnavailable)
	s.fail(errors.Join(err, s.writeDamaged(d)))
}

// DatabaseName returns the name of the live database. A rebuilt state is in a new database with a
// new name.
func (s *StateDB) DatabaseName() string {
	s.currentMu.Lock()
	defer s.currentMu.Unlock()
	return s.currentName
}

// writeDamaged writes to CURRENT that d is damaged, unless d was replaced.
func (s *StateDB) writeDamaged(d *database) error {
	s.currentMu.Lock()
	defer s.currentMu.Unlock()
	if s.currentName != d.name {
		return nil
	}
	return (&current{Name: d.name, Phase: phaseDamaged}).write(s.dir)
}

// writeCurrent writes to CURRENT that d is the live database, and its phase. The phase of a damaged
// database stays phaseDamaged.
func (s *StateDB) writeCurrent(d *database, p phase) error {
	s.currentMu.Lock()
	defer s.currentMu.Unlock()
	if d.damaged.Load() {
		p = phaseDamaged
	}
	if err := (&current{Name: d.name, Phase: p, Needed: d.needed.Load()}).write(s.dir); err != nil {
		return err
	}
	s.currentName = d.name
	return nil
}

// verifyTables checks all tables of d against their checksums.
func (s *StateDB) verifyTables(d *database) error {
	err := tables.Verify(d.db)
	if err != nil {
		s.markDamaged(d, err)
	}
	return err
}

// verifyScan returns nil if a scan that has found the checksum found has read the whole of
// view.
//
// The tables are verified after the scan, not before. Damage does not heal, so a table that is
// sound now was also sound when it was read.
func (s *StateDB) verifyScan(view *ReadView, found StateChecksum) error {
	if err := s.verifyTables(view.db); err != nil {
		return err
	}
	if found != view.StateChecksum {
		err := fmt.Errorf("a scan found %d keys (checksum %x), but %d keys (checksum %x) were written: %w",
			found.Keys, found.Sum, view.Keys, view.Sum, fs.ErrCorrupt)
		s.markDamaged(view.db, err)
		return err
	}
	return nil
}
