package bootstrap

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"dfs/fs"
	"dfs/fs/durable"
)

// promiseName is the promise's file in the node's data directory. It is text, so that an operator
// can read it when a cluster does not form.
const promiseName = "bootstrap-promise.json"

// promiseFile stores the one promise of a node. After a crash the file is either complete or
// absent.
type promiseFile struct {
	dir    string
	faults fs.Faults // steps "promise.write", "promise.rename", "promise.synced"
}

type promiseRecord struct {
	Version  int      `json:"version"`
	Proposal Proposal `json:"proposal"`
	Sum      uint32   `json:"crc32c"` // of Proposal, encoded as JSON
}

const promiseVersion = 1

func (f promiseFile) path() string { return filepath.Join(f.dir, promiseName) }

// load returns nil if the node has promised nothing. A file that cannot be read is an error and
// never counts as "no promise".
func (f promiseFile) load() (*Proposal, error) {
	data, err := os.ReadFile(f.path())
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read promise: %w", err)
	}
	rec, err := decodePromise(data)
	if err != nil {
		return nil, fmt.Errorf("%s cannot be used. If the other nodes have a cluster (see \"dfs status\"), "+
			"delete this file and start this node again. If not, stop all founders, delete this file on each of them "+
			"and start them again: %w", f.path(), err)
	}
	return rec, nil
}

func decodePromise(data []byte) (*Proposal, error) {
	var rec promiseRecord
	if err := json.Unmarshal(data, &rec); err != nil {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrCorrupt)
	}
	if rec.Version != promiseVersion {
		return nil, fmt.Errorf("file format version %d, this build reads only version %d: %w",
			rec.Version, promiseVersion, fs.ErrNotSupported)
	}
	sum, err := promiseSum(&rec.Proposal)
	if err == nil && sum != rec.Sum {
		err = fs.ErrCorrupt
	}
	if err == nil {
		err = rec.Proposal.validate()
	}
	if err != nil {
		return nil, err
	}
	return &rec.Proposal, nil
}

// save writes p durably. After an error p may or may not be on disk, so the node must not promise
// anything else.
func (f promiseFile) save(p *Proposal) error {
	sum, err := promiseSum(p)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(promiseRecord{promiseVersion, *p, sum}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode promise: %w", err)
	}
	if err := f.faults.At("promise.write"); err != nil {
		return err
	}
	temp, err := durable.WriteTemp(f.path(), append(data, '\n'), 0o600)
	if err != nil {
		return fmt.Errorf("write promise: %w", err)
	}
	if err := f.faults.At("promise.rename"); err != nil {
		return err
	}
	if err := durable.Rename(temp, f.path()); err != nil {
		return fmt.Errorf("write promise: %w", err)
	}
	return f.faults.At("promise.synced")
}

func promiseSum(p *Proposal) (uint32, error) {
	data, err := json.Marshal(p)
	if err != nil {
		return 0, fmt.Errorf("encode promise: %w", err)
	}
	return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)), nil
}
