package damage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/durable"
)

// List has the blobs whose copy on one node is missing or damaged, and could not be replaced. The
// zero value is an empty list without a file. It is safe for concurrent use.
type List struct {
	mu      sync.Mutex
	ids     Set
	awaited Set // those of ids that only wait for a failed disk
	file    string
	changed bool // since the last Save
}

// The file has three little-endian numbers for each word of the Set (session, counter, bits), and
// then their CRC-32. If a word occurs twice, the first has its awaited copies; 0.3.0 keeps only the second.
const wordBytes = 3 * 8

// Open reads an empty list from its file, which need not exist. After an error the list stays
// empty, and Save replaces the file.
func (l *List) Open(file string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file = file
	data, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = l.decode(data)
	}
	l.changed = err != nil
	return err
}

func (l *List) decode(data []byte) error {
	le, end := binary.LittleEndian, len(data)-crc32.Size
	if len(data)%wordBytes != crc32.Size || crc32.ChecksumIEEE(data[:end]) != le.Uint32(data[end:]) {
		return fmt.Errorf("read %s: wrong checksum: %w", l.file, fs.ErrCorrupt)
	}
	for b := range slices.Chunk(data[:end], wordBytes) {
		word := fs.BlobID{Session: fs.SessionID(le.Uint64(b)), Counter: le.Uint64(b[8:])}
		l.awaited.put(word, l.ids.words[word])
		l.ids.put(word, le.Uint64(b[16:]))
	}
	return nil
}

func (l *List) encode() []byte {
	le, data := binary.LittleEndian, make([]byte, 0, len(l.ids.words)*wordBytes+crc32.Size)
	for _, set := range []*Set{&l.awaited, &l.ids} {
		for word, value := range set.words {
			for _, n := range []uint64{uint64(word.Session), word.Counter, value} {
				data = le.AppendUint64(data, n)
			}
		}
	}
	return le.AppendUint32(data, crc32.ChecksumIEEE(data))
}

// Save writes the file if the list has changed. Calls must not overlap.
func (l *List) Save() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.changed || l.file == "" {
		return nil
	}
	file, data := l.file, l.encode()
	l.changed = false
	l.mu.Unlock()
	err := durable.WriteFile(file, data, 0o600)
	l.mu.Lock()
	l.changed = l.changed || err != nil
	return err
}

// Has reports whether the node's copy of a blob is in the list.
func (l *List) Has(id fs.BlobID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ids.Has(id)
}

// Len returns the number of copies in the list.
func (l *List) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ids.count
}

// Add adds a copy, unless the list has it.
func (l *List) Add(id fs.BlobID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed = l.changed || !l.ids.Has(id) || l.awaited.Has(id)
	l.ids.Add(id)
	l.awaited.Remove(id)
}

// Await is Add for a copy that may be sound, on a disk that has failed.
func (l *List) Await(id fs.BlobID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed = l.changed || !l.awaited.Has(id)
	l.ids.Add(id)
	l.awaited.Add(id)
}

// Lost is Len without the copies of Await.
func (l *List) Lost() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ids.count - l.awaited.count
}

// Remove removes a copy, if the list has it.
func (l *List) Remove(id fs.BlobID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changed = l.changed || l.ids.Has(id)
	l.ids.Remove(id)
	l.awaited.Remove(id)
}

// Snapshot returns the present ids. The caller owns the result.
func (l *List) Snapshot() *Set {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ids.clone()
}
