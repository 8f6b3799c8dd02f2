package raftlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/storage/internal/ondisk"
)

// entryChecksum covers the index, term, type, data and extensions of a log entry. It does not cover
// AppendedAt, which Raft uses for metrics only.
func entryChecksum(l *raft.Log, extensions []byte) uint32 {
	var head [25]byte
	binary.BigEndian.PutUint64(head[0:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	binary.BigEndian.PutUint64(head[17:], uint64(len(l.Data)))
	sum := crc32.Update(0, ondisk.Castagnoli(), head[:])
	sum = crc32.Update(sum, ondisk.Castagnoli(), l.Data)
	return crc32.Update(sum, ondisk.Castagnoli(), extensions)
}

// encodeEntry returns a copy of l with its checksum, as it is stored. The checksum is appended to
// Extensions, so that Data, which may be large, is not copied.
func encodeEntry(l *raft.Log) *raft.Log {
	s := *l
	s.Extensions = binary.BigEndian.AppendUint32(append([]byte(nil), l.Extensions...), entryChecksum(l, l.Extensions))
	return &s
}

// decodeEntry checks the stored entry l, which was read at index, and removes the checksum from it.
func decodeEntry(index uint64, l *raft.Log) error {
	if l.Type&sealedType != 0 {
		return fmt.Errorf("log entry %d is encrypted, but this node has lost the file %s: restore it from a backup, "+
			"or replace the node: %w", index, keyring.Name, fs.ErrCorrupt)
	}
	n := len(l.Extensions) - ondisk.ChecksumSize
	if n < 0 || l.Index != index {
		return fmt.Errorf("log entry %d has no checksum, or is another entry: %w", index, fs.ErrCorrupt)
	}
	sum := binary.BigEndian.Uint32(l.Extensions[n:])
	l.Extensions = l.Extensions[:n:n]
	if n == 0 {
		l.Extensions = nil
	}
	if entryChecksum(l, l.Extensions) != sum {
		return fmt.Errorf("log entry %d does not match its checksum: %w", index, fs.ErrCorrupt)
	}
	return nil
}

// sealedType is added to the type of a log entry whose data is encrypted.
const sealedType raft.LogType = 1 << 7

// sealEntry returns a copy of l as an encrypted log stores it. The data is encrypted together with
// the extensions, and Extensions holds only their length. The tag of the encryption replaces the
// checksum that entries in other logs have.
func sealEntry(keys *keyring.Keys, l *raft.Log) *raft.Log {
	s := *l
	plain := l.Data
	if len(l.Extensions) > 0 {
		plain = slices.Concat(l.Data, l.Extensions)
	}
	s.Type |= sealedType
	s.Extensions = binary.AppendUvarint(nil, uint64(len(l.Extensions)))
	s.Data = keys.Seal(make([]byte, 0, len(plain)+keyring.Overhead), plain, sealedEntryContext(&s))
	return &s
}

// openEntry decrypts the stored entry l, which was read at index.
func openEntry(keys *keyring.Keys, index uint64, l *raft.Log) error {
	switch sealed := l.Type&sealedType != 0; {
	case l.Index != index:
		return fmt.Errorf("log entry %d is another entry: %w", index, fs.ErrCorrupt)
	case !sealed:
		return fmt.Errorf("log entry %d is not encrypted, although the log is: %w", index, fs.ErrCorrupt)
	}
	plain, err := keys.Open(nil, l.Data, sealedEntryContext(l))
	if err != nil {
		return fmt.Errorf("decrypt log entry %d: it is damaged, or the file %s was replaced: %w", index, keyring.Name, err)
	}
	extensions, n := binary.Uvarint(l.Extensions)
	if n <= 0 || extensions > uint64(len(plain)) {
		return fmt.Errorf("log entry %d has extensions of an invalid length: %w", index, fs.ErrCorrupt)
	}
	data := len(plain) - int(extensions)
	l.Type &^= sealedType
	l.Data, l.Extensions = plain[:data:data], nil
	if extensions > 0 {
		l.Extensions = plain[data:]
	}
	return nil
}

// sealedEntryContext covers what is stored of a log entry beside the encrypted data, except
// AppendedAt, which Raft uses for metrics only.
func sealedEntryContext(s *raft.Log) []byte {
	context := append([]byte("log entry "), byte(s.Type))
	context = binary.BigEndian.AppendUint64(context, s.Index)
	context = binary.BigEndian.AppendUint64(context, s.Term)
	return append(context, s.Extensions...)
}
