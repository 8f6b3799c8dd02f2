package disks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"
	"os"
	"unicode/utf8"

	"dfs/fs"
	"dfs/fs/durable"
)

// recordVersion is the version of the file Config.Record.
const recordVersion = 1

// record is the content of the file Config.Record. A line with its checksum follows.
type record struct {
	Version int
	Disks   []listedDisk
}

// listedDisk is a disk that the node has used.
type listedDisk struct {
	Path     string
	Draining bool
	RawPath  []byte `json:",omitempty"` // replaces a Path that is not UTF-8, which JSON would change
}

// readRecord returns no disks if the file does not exist, and ErrCorrupt if it is damaged.
func readRecord(path string) ([]listedDisk, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of disks: %w", err)
	}
	line, sum, _ := bytes.Cut(text, []byte("\n"))
	var r record
	if string(sum) != checksum(line) || json.Unmarshal(line, &r) != nil {
		return nil, fmt.Errorf("%s does not match its checksum: %w", path, fs.ErrCorrupt)
	}
	if r.Version > recordVersion {
		return nil, fmt.Errorf("%s has version %d, and this program knows version %d: start a newer program: %w",
			path, r.Version, recordVersion, fs.ErrNotSupported)
	}
	for i, d := range r.Disks {
		if d.RawPath != nil {
			r.Disks[i].Path = string(d.RawPath)
		}
	}
	return r.Disks, nil
}

func checksum(line []byte) string {
	return fmt.Sprintf("%08x\n", crc32.Checksum(line, crc32.MakeTable(crc32.Castagnoli)))
}

// writeRecord replaces the file. The caller holds mu.
func (s *Set) writeRecord() error {
	r := record{Version: recordVersion}
	for _, d := range s.disks {
		if d.listed {
			one := listedDisk{Path: d.path, Draining: d.draining}
			if !utf8.ValidString(d.path) {
				one.RawPath = []byte(d.path)
			}
			r.Disks = append(r.Disks, one)
		}
	}
	line, err := json.Marshal(&r)
	if err == nil {
		err = durable.WriteFile(s.cfg.Record, []byte(string(line)+"\n"+checksum(line)), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the list of disks: %w", err)
	}
	return nil
}
