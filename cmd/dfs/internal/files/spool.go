package files

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sync/errgroup"
)

// spoolBuffer is how many bytes a spool keeps in memory.
const spoolBuffer = 256 << 10

// spool is a list of entries that overflows into a temporary file without a name. Several goroutines
// may add entries. Reading begins after that.
type spool struct {
	mu      sync.Mutex
	file    *os.File // nil until the first overflow
	written int64
	tail    []byte // follows the content of the file
	err     error  // the first failure of add; the list is incomplete
	count   int
}

// A record has the kind (1 byte), permissions (4), size (8) and length of the name (4), and then the name.
const recordHeader = 17

func (s *spool) add(e dirEntry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	b := binary.BigEndian.AppendUint32(append(s.tail, byte(e.kind)), uint32(e.perm))
	b = binary.BigEndian.AppendUint64(b, uint64(e.size))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.name)))
	s.tail, s.count = append(b, e.name...), s.count+1
	if len(s.tail) < spoolBuffer {
		return nil
	}
	if err := s.overflow(); err != nil {
		s.err = fmt.Errorf("store the list of files (TMPDIR chooses the directory): %w", err)
	}
	return s.err
}

func (s *spool) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *spool) overflow() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", tempPrefix); err != nil {
			return err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return err
		}
	}
	n, err := s.file.Write(s.tail)
	s.written, s.tail = s.written+int64(n), s.tail[:0]
	return err
}

// each calls visit for each entry, until that fails.
func (s *spool) each(ctx context.Context, visit func(dirEntry) error) error {
	r := bufio.NewReader(io.MultiReader(io.NewSectionReader(s.file, 0, s.written), bytes.NewReader(s.tail)))
	for n := 0; n < s.count && ctx.Err() == nil; n++ {
		e, err := readRecord(r)
		if err != nil {
			return fmt.Errorf("read the list of files: %w", err)
		}
		if err := visit(e); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func readRecord(r io.Reader) (dirEntry, error) {
	var h [recordHeader]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return dirEntry{}, err
	}
	info := fileInfo{perm: os.FileMode(binary.BigEndian.Uint32(h[1:])), size: int64(binary.BigEndian.Uint64(h[5:]))}
	name := make([]byte, binary.BigEndian.Uint32(h[13:]))
	_, err := io.ReadFull(r, name)
	return dirEntry{string(name), entryKind(h[0]), info}, err
}

// spools has the entries of a tree, one spool for each depth.
type spools []*spool

func (all spools) each(ctx context.Context, visit func(dirEntry) error) error {
	for _, s := range all {
		if err := s.each(ctx, visit); err != nil {
			return err
		}
	}
	return nil
}

// inParallel calls do for each entry of a kind, at most limit times at once, until one call fails.
func (all spools) inParallel(ctx context.Context, limit int, kind entryKind, do func(context.Context, dirEntry) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	err := all.each(running, func(e dirEntry) error {
		if e.kind == kind {
			group.Go(func() error { return do(running, e) })
		}
		return nil
	})
	return cmp.Or(group.Wait(), err, ctx.Err())
}

func (all spools) close() {
	for _, s := range all {
		if s.file != nil {
			_ = s.file.Close() // its content is not needed any more
		}
	}
}
