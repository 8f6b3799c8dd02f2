package ledger

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Note is a value that changes seldom, and only as a whole. It is encoded with gob, so a later release
// can add fields. A private ledger keeps no notes.
type Note[T any] interface {
	// Set replaces the value, in one step. nil removes it.
	Set(value *T)
	// Get returns the value, or nil if there is none. Another process may set it at the same time.
	Get() (*T, error)
}

type note[T any] struct {
	file *file
	at   *atomic.Uint64 // the number of its first chunk, and in the lower half its length; 0: no value
}

func rangeOf(at uint64) (offset, length int64) { return int64(at>>32) * chunkBytes, int64(uint32(at)) }

func (n *note[T]) Set(value *T) {
	n.file.mu.Lock()
	defer n.file.mu.Unlock()
	if n.file.fd < 0 {
		return
	}
	var at uint64
	if value != nil {
		var text bytes.Buffer
		must(gob.NewEncoder(&text).Encode(value))
		offset, err := n.file.end()
		must(err)
		at = uint64(offset/chunkBytes)<<32 | uint64(text.Len())
		for text.Len() > 0 {
			written, err := unix.Pwrite(n.file.fd, text.Bytes(), offset)
			must(err)
			offset += int64(len(text.Next(written)))
		}
	}
	if offset, length := rangeOf(n.at.Swap(at)); length > 0 {
		length = (length + chunkBytes - 1) / chunkBytes * chunkBytes
		// An error only wastes memory.
		_ = unix.Fallocate(n.file.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
	}
}

func (n *note[T]) Get() (*T, error) {
	n.file.mu.Lock()
	defer n.file.mu.Unlock()
	for {
		at := n.at.Load()
		if at == 0 || n.file.fd < 0 {
			return nil, nil
		}
		offset, length := rangeOf(at)
		text, value := make([]byte, length), new(T)
		_, err := unix.Pread(n.file.fd, text, offset)
		if n.at.Load() != at {
			continue
		}
		if err == nil {
			err = gob.NewDecoder(bytes.NewReader(text)).Decode(value)
		}
		if err != nil {
			return nil, fmt.Errorf("read the state of the mount (%T): %w", *value, err)
		}
		return value, nil
	}
}
