package statedb

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"dfs/fs"
	"dfs/fs/durable"
)

// current is the content of the file CURRENT. It names the state database in use and says whether
// that may be trusted after a restart.
type current struct {
	Format int
	Name   string // of the database's directory
	Phase  phase
	// Needed says that the tables must contain all log entries before this one. Otherwise they have only
	// a part of them. 0: they were written by an older version of dfs, and may be incomplete.
	Needed uint64
}

// phase is the condition of the database in use.
type phase string

const (
	phaseOpen    phase = "open"    // in use; after a crash only its tables are trusted
	phaseClosed  phase = "closed"  // closed and synced; trusted if it reaches Needed
	phaseTorn    phase = "torn"    // a write in several batches has begun; never trusted
	phaseDamaged phase = "damaged" // a checksum did not match, or Badger has failed; never trusted
)

const (
	currentFile   = "CURRENT"
	currentFormat = 1
)

// readCurrent returns nil if the file does not exist, cannot be parsed, or has a newer format. The
// state is rebuilt then. A log from a newer version is refused when it is replayed.
func readCurrent(dir string) (*current, error) {
	b, err := os.ReadFile(filepath.Join(dir, currentFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c := &current{}
	if json.Unmarshal(b, c) != nil || c.Format > currentFormat || !strings.HasPrefix(c.Name, dbPrefix) ||
		filepath.Base(c.Name) != c.Name {
		return nil, nil
	}
	return c, nil
}

func (c *current) write(dir string) error {
	c.Format = currentFormat
	b, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(dir, currentFile), b, 0o600); err != nil {
		return fmt.Errorf("write the name of the current state database: %w", err)
	}
	return nil
}

// Remove removes the state in dir. It removes the file CURRENT first: otherwise, after a crash in the
// middle, the next start would use what is left of the state.
func Remove(dir string, faults fs.Faults) error {
	err := os.Remove(filepath.Join(dir, currentFile))
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = durable.SyncDir(dir)
	}
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = faults.At("state.drop")
	}
	if err == nil {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		return fmt.Errorf("remove the state: %w", err)
	}
	return nil
}
