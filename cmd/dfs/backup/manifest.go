package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
)

// A backup's file in dumpsDir is a manifest, which names the root of its pieces. Up to 0.4.0 it was a dump
// of all metadata. A manifest has the form of the first block of a dump, with another version: length,
// CRC-32C, manifestHead, root. So earlier versions say that they cannot read it, and do not take it for damage.
const (
	blockHeadBytes = 8
	firstBlockMax  = 1 << 10
	manifestHead   = "h\x02\x00\x00" // kind, version, and no position in the log
	dumpHead       = "h\x01"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (r *Repository) writeManifest(ctx context.Context, backup string, root pieces.ID) error {
	payload := append([]byte(manifestHead), root[:]...)
	block := binary.BigEndian.AppendUint32(nil, uint32(len(payload)))
	block = binary.BigEndian.AppendUint32(block, crc32.Checksum(payload, castagnoli))
	return r.put(ctx, path.Join(dumpsDir, backup), bytes.NewReader(append(block, payload...)))
}

// readManifest returns the root of a backup's pieces, or nil if the backup is certainly a dump.
func (r *Repository) readManifest(ctx context.Context, backup string) (root *pieces.ID, err error) {
	err = r.readDump(ctx, backup, func(from io.Reader) error {
		start, err := io.ReadAll(io.LimitReader(from, blockHeadBytes+firstBlockMax))
		if err == nil {
			root, err = parseManifest(start)
		}
		return err
	})
	return root, err
}

func parseManifest(start []byte) (*pieces.ID, error) {
	if len(start) < blockHeadBytes || uint64(binary.BigEndian.Uint32(start)) > uint64(len(start)-blockHeadBytes) {
		return nil, fmt.Errorf("its beginning is incomplete: %w", fs.ErrCorrupt)
	}
	payload := start[blockHeadBytes:][:binary.BigEndian.Uint32(start)]
	root, isManifest := bytes.CutPrefix(payload, []byte(manifestHead))
	switch {
	case len(payload) == 0 || crc32.Checksum(payload, castagnoli) != binary.BigEndian.Uint32(start[4:]):
		return nil, fmt.Errorf("its beginning does not match its checksum: %w", fs.ErrCorrupt)
	case bytes.HasPrefix(payload, []byte(dumpHead)):
		return nil, nil
	case !isManifest || len(root) != len(pieces.ID{}):
		return nil, errors.New("it has the format of a newer version of dfs; upgrade this program")
	}
	return (*pieces.ID)(root), nil
}

// readDump calls read with a backup's file in dumpsDir, and again if that finds it damaged.
func (r *Repository) readDump(ctx context.Context, name string, read func(io.Reader) error) error {
	return confirmDamage(ctx, func() error {
		f, err := r.get(ctx, path.Join(dumpsDir, name))
		if err != nil {
			return inMetadata(name, err)
		}
		defer f.Close() // errors do not matter after reading
		from := &watchedReader{Reader: f}
		if err := read(from); err != nil {
			return inMetadata(name, cmp.Or(from.failure, err))
		}
		return nil
	})
}

func inMetadata(backup string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the metadata of backup %s: %w", backup, err)
}
