package savedlog

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"sync"

	"dfs/fs"
)

const (
	// Name is the name of the file in its directory.
	Name  = ".log"
	magic = "dfs saved log 1\n"
	// headBytes is the length of a record before its content.
	headBytes = 12
	// wasteMin is how many bytes of records without work a file has at least before it is rewritten.
	wasteMin = 1 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Log is an open file. Its methods may be called from any goroutine. The caller keeps other processes
// away from it.
type Log struct {
	dir *os.Root

	fileMu      sync.Mutex // is taken before mu
	file        *os.File   // nil after Close
	size, waste int64      // bytes of all records, and of those without work

	mu    sync.Mutex // is never held while the disk is used
	index *State     // without content; it may have progress that the file lacks
}

// Create makes a log in a directory, which must stay open. first has the Origin.
func Create(dir *os.Root, first *Record) (*Log, error) {
	l := &Log{dir: dir, index: newState()}
	if err := l.rewrite(first); err != nil {
		return nil, err
	}
	l.index.apply(first.withoutContent())
	return l, nil
}

// Open opens the log in a directory, which must stay open. The error is os.ErrNotExist if there is
// none, and fs.ErrCorrupt if it is damaged.
func Open(dir *os.Root) (*Log, error) {
	file, err := dir.OpenFile(Name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	l := &Log{dir: dir, file: file, size: int64(len(magic)), index: newState()}
	err = scan(file, l.note)
	if err == nil {
		err = file.Truncate(l.size)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return l, nil
}

// scan calls found with each record and its length. It ignores an incomplete one at the end, whose
// writer has died.
func scan(file *os.File, found func(*Record, int64)) error {
	r, head := io.NewSectionReader(file, 0, math.MaxInt64), make([]byte, len(magic))
	if _, err := io.ReadFull(r, head); err != nil || string(head) != magic {
		return errors.Join(fmt.Errorf("%s is damaged, or from a newer version of dfs: %w", Name, fs.ErrCorrupt), err)
	}
	for {
		content, err := readRecord(r)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil
		}
		var record Record
		if err == nil {
			err = gob.NewDecoder(bytes.NewReader(content)).Decode(&record)
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", Name, err)
		}
		found(&record, int64(headBytes+len(content)))
	}
}

func readRecord(r io.Reader) ([]byte, error) {
	var head [headBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	if crc32.Checksum(head[:4], castagnoli) != binary.LittleEndian.Uint32(head[4:]) {
		return nil, fs.ErrCorrupt
	}
	content := make([]byte, binary.LittleEndian.Uint32(head[:]))
	if _, err := io.ReadFull(r, content); err != nil {
		return nil, err
	}
	if crc32.Checksum(content, castagnoli) != binary.LittleEndian.Uint32(head[8:]) {
		return nil, fs.ErrCorrupt
	}
	return content, nil
}

func encode(r *Record) ([]byte, error) {
	buffer := bytes.NewBuffer(make([]byte, headBytes))
	if err := gob.NewEncoder(buffer).Encode(r); err != nil {
		return nil, err
	}
	all := buffer.Bytes()
	if uint64(len(all)) > math.MaxUint32 {
		return nil, fmt.Errorf("a record of %d bytes: %w", len(all), fs.ErrTooLarge)
	}
	binary.LittleEndian.PutUint32(all, uint32(len(all)-headBytes))
	binary.LittleEndian.PutUint32(all[4:], crc32.Checksum(all[:4], castagnoli))
	binary.LittleEndian.PutUint32(all[8:], crc32.Checksum(all[headBytes:], castagnoli))
	return all, nil
}

// note takes in a record that the file has; fileMu is held.
func (l *Log) note(r *Record, length int64) {
	l.size += length
	if len(r.Work.Entries) == 0 {
		l.waste += length
	}
	l.applyToIndex(r)
}

func (l *Log) applyToIndex(r *Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index.apply(r.withoutContent())
}

// Append adds a record. That outlives the process, and after Sync also the machine. After an error
// the log is unchanged. The error is fs.ErrClosed after Close.
func (l *Log) Append(r *Record) error {
	data, err := encode(r)
	if err != nil {
		return err
	}
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if l.file == nil {
		return fs.ErrClosed
	}
	if _, err := l.file.WriteAt(data, l.size); err != nil {
		return errors.Join(err, l.file.Truncate(l.size))
	}
	l.note(r, int64(len(data)))
	return nil
}

// Advance makes progress durable. The progress has happened, so it counts until Close even after an
// error, such as a full disk.
func (l *Log) Advance(p Progress) error {
	r := &Record{Progress: p}
	if err := l.Append(r); err != nil {
		l.applyToIndex(r)
		return err
	}
	return l.Sync()
}

// Sync makes all records durable.
func (l *Log) Sync() error {
	l.fileMu.Lock()
	file := l.file
	l.fileMu.Unlock()
	return file.Sync()
}

// Read returns the state, with all content. It first rewrites the file if records without work fill
// most of it, as after many deliveries that were refused.
func (l *Log) Read() (*State, error) {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if l.file == nil {
		return nil, fs.ErrClosed
	}
	s := newState()
	if err := scan(l.file, func(r *Record, _ int64) { s.apply(r) }); err != nil {
		return nil, err
	}
	l.mu.Lock()
	s.catchUp(l.index)
	l.mu.Unlock()
	if l.waste > max(wasteMin, l.size/2) && len(s.entries) > 0 {
		_ = l.rewrite(&Record{Origin: s.Origin, Work: s.Work(), Ended: s.Ended, Deaths: s.Deaths}) // the old file stays
	}
	return s, nil
}

// rewrite replaces the file by one with a single record, in one step; fileMu is held.
func (l *Log) rewrite(r *Record) error {
	const temporary = Name + ".new"
	data, err := encode(r)
	if err != nil {
		return err
	}
	file, err := l.dir.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(append([]byte(magic), data...))
	if err = errors.Join(err, file.Sync()); err == nil {
		err = l.dir.Rename(temporary, Name)
	}
	if err != nil {
		return errors.Join(err, file.Close(), l.dir.Remove(temporary))
	}
	_ = l.file.Close() // nobody needs it; it may be nil
	l.file, l.size, l.waste = file, int64(len(magic)+len(data)), 0
	dir, err := l.dir.Open(".")
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Origin returns State.Origin.
func (l *Log) Origin() Origin {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index.Origin
}

// Deaths returns State.Deaths.
func (l *Log) Deaths() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index.Deaths
}

// Len returns the number of entries.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.index.entries)
}

// HasHadWork reports whether the log has ever had an entry.
func (l *Log) HasHadWork() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index.hasHadWork
}

// GivesName reports whether an entry renames or links a file.
func (l *Log) GivesName(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.index.entries {
		if e.Subject == ino && e.GivesName {
			return true
		}
	}
	return false
}

// Inodes returns the inodes that later work on them must wait for: the files with entries, and the new
// directories.
func (l *Log) Inodes() (inos []fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for ino := range l.index.bases {
		if l.has(ino) {
			inos = append(inos, ino)
		}
	}
	return inos
}

// Has reports whether an inode is among Inodes.
func (l *Log) Has(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.has(ino)
}

func (l *Log) has(ino fs.Ino) bool {
	b, has := l.index.bases[ino]
	return has && (b.Type != fs.TypeDir || b.IsNew)
}

// CloseIfEmpty closes the log if it has no entries, and reports whether it did. The check and the close
// are one step, so the work of a concurrent Append is never dropped.
func (l *Log) CloseIfEmpty() bool {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if l.Len() > 0 {
		return false
	}
	_ = l.file.Close() // nobody needs it
	l.file = nil
	return true
}

// Close syncs and closes the file. It may be repeated.
func (l *Log) Close() error {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	file := l.file
	if file == nil {
		return nil
	}
	l.file = nil
	return errors.Join(file.Sync(), file.Close())
}
