package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"dfs/fs"
	"dfs/fs/keyring"
)

// The file of an encrypted snapshot begins with sealedMagic. Records follow, each encrypted by
// itself. All but the last one have recordBytes before the encryption. The context of a record is
// the id of the snapshot, its position and whether it is the last one. So a record that is missing,
// or in another place, is found like any other damage.
const (
	sealedMagic = "dfs-sealed-1\n" // a dump begins with a zero byte
	recordBytes = 64 << 10
)

func recordContext(id string, n uint64, last bool) []byte {
	end := byte(0)
	if last {
		end = 1
	}
	return append(binary.BigEndian.AppendUint64([]byte("snapshot "+id+" "), n), end)
}

// isSealed reports whether the file of a snapshot is encrypted. It reads only the beginning.
func isSealed(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // it was only read
	magic := make([]byte, len(sealedMagic))
	_, err = io.ReadFull(f, magic)
	return err == nil && string(magic) == sealedMagic, nil // Open finds out whether it is damaged
}

// plainSize returns the size of a snapshot's content, where the file has size bytes.
func plainSize(size int64) int64 {
	size -= int64(len(sealedMagic))
	const record = recordBytes + keyring.Overhead
	return size - (size+record-1)/record*keyring.Overhead
}

// sealer encrypts the file of a snapshot while it is written. Without close, the file is
// incomplete.
type sealer struct {
	to      io.Writer
	keys    *keyring.Keys
	id      string // of the snapshot
	n       uint64 // records written
	record  []byte // the next one, which is written when more follows
	scratch []byte
}

func newSealer(to io.Writer, keys *keyring.Keys, id string) *sealer {
	return &sealer{to: to, keys: keys, id: id, record: make([]byte, 0, recordBytes)}
}

func (s *sealer) Write(p []byte) (written int, err error) {
	for len(p) > 0 {
		if len(s.record) == recordBytes {
			if err := s.flush(false); err != nil {
				return written, err
			}
		}
		n := min(len(p), recordBytes-len(s.record))
		s.record = append(s.record, p[:n]...)
		p, written = p[n:], written+n
	}
	return written, nil
}

func (s *sealer) flush(last bool) error {
	s.scratch = s.scratch[:0]
	if s.n == 0 {
		s.scratch = append(s.scratch, sealedMagic...)
	}
	s.scratch = s.keys.Seal(s.scratch, s.record, recordContext(s.id, s.n, last))
	s.record, s.n = s.record[:0], s.n+1
	_, err := s.to.Write(s.scratch)
	return err
}

func (s *sealer) close() error { return s.flush(true) }

// opener decrypts the file of a snapshot.
type opener struct {
	io.Closer
	from    *bufio.Reader // behind the magic
	keys    *keyring.Keys
	id      string // of the snapshot
	n       uint64 // records read
	last    bool   // the last one was read
	record  []byte // what is left of the current one
	scratch []byte
	plain   []byte
}

// newOpener begins to read a file. ErrCorrupt: it is damaged, or encrypted with other keys. If the
// file is not encrypted, r is the same as from.
func newOpener(from io.ReadCloser, keys *keyring.Keys, id string) (r io.ReadCloser, sealed bool, err error) {
	b := bufio.NewReaderSize(from, recordBytes+2*keyring.Overhead)
	if magic, _ := b.Peek(len(sealedMagic)); string(magic) != sealedMagic { // an error comes again
		return struct {
			io.Reader
			io.Closer
		}{b, from}, false, nil
	}
	if keys == nil {
		return nil, true, fmt.Errorf("snapshot %s is encrypted, but this node has lost the file %s: "+
			"restore it from a backup, or replace the node: %w", id, keyring.Name, fs.ErrCorrupt)
	}
	if _, err := b.Discard(len(sealedMagic)); err != nil {
		return nil, true, err
	}
	o := &opener{Closer: from, from: b, keys: keys, id: id, scratch: make([]byte, recordBytes+keyring.Overhead)}
	return o, true, o.next()
}

// Read implements io.Reader. ErrCorrupt: the file is damaged or incomplete.
func (o *opener) Read(p []byte) (int, error) {
	for len(o.record) == 0 {
		if o.last {
			return 0, io.EOF
		}
		if err := o.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, o.record)
	o.record = o.record[n:]
	return n, nil
}

func (o *opener) next() error {
	n, err := io.ReadFull(o.from, o.scratch)
	if err == nil {
		_, err = o.from.Peek(1)
	}
	o.last = errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !o.last {
		return err
	}
	o.plain, err = o.keys.Open(o.plain[:0], o.scratch[:n], recordContext(o.id, o.n, o.last))
	if err != nil {
		return fmt.Errorf("decrypt snapshot %s: it is damaged, or the file %s was replaced: %w", o.id, keyring.Name, err)
	}
	o.record, o.n = o.plain, o.n+1
	return nil
}
