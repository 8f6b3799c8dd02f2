package storage

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"dfs/fs/durable"
	"dfs/raftmeta/storage/internal/ondisk"
)

// Files of a History, in the directory of the state databases.
const (
	appliedFile = "APPLIED"
	termsFile   = "TERMSTARTS"
)

// termChangesMax is how many of the newest term changes a History remembers.
const termChangesMax = 1024

// History remembers which log entries this node has applied, so that it can notice a leader that
// lacks some of them. Raft assumes that there is no such leader, and would delete the entries. But
// a voter that was restored from an old copy can elect one.
//
// Neither the state nor the log can tell that: the state loses its last changes in a crash, and the
// log does not say which entries are committed, and forgets old ones. Everything in a History is
// true, but it may know too little: after a power cut, or if one of its files is damaged.
//
// Any goroutine may call its methods. writing is taken before mu.
type History struct {
	dir   string
	file  *os.File              // appliedFile; not synced
	admit func(bytes int) error // space.Disk.Admit

	writing sync.Mutex // held while the History changes

	mu      sync.Mutex   // never held during I/O
	applied Position     // of the last command that was ever applied
	changes []TermChange // ascending; never changed in place
}

// TermChange describes two committed commands of different terms, with no other command between
// them.
type TermChange struct {
	Last  Position // the last command of the earlier term
	First Position // the first command of the later term
	// Sum is the CommandSum of the command at First. Two leaders of one term often begin at the same index.
	Sum uint64
}

// CommandSum returns a checksum of the data of a log entry.
func CommandSum(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}

// openHistory opens the History in dir, or creates an empty one.
func openHistory(dir string, admit func(bytes int) error) (*History, error) {
	terms, err := os.ReadFile(filepath.Join(dir, termsFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(dir, appliedFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	applied, err := io.ReadAll(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	h := &History{dir: dir, file: file, admit: admit}
	if b, err := ondisk.DecodeValue([]byte(appliedFile), applied); err == nil && len(b) == ondisk.PositionSize {
		h.applied = ondisk.ParsePosition(b)
	}
	if b, err := ondisk.DecodeValue([]byte(termsFile), terms); err == nil {
		h.changes = ParseTermChanges(b)
	}
	return h, nil
}

// Advance records that the command at a position was applied, and the term changes up to it.
func (h *History) Advance(to Position, changes ...TermChange) error {
	if err := h.Learn(changes); err != nil {
		return err
	}
	h.writing.Lock()
	defer h.writing.Unlock()
	if to.Index <= h.applied.Index {
		return nil // the log is being replayed
	}
	if _, err := h.file.WriteAt(ondisk.EncodeValue([]byte(appliedFile), ondisk.EncodePosition(to)), 0); err != nil {
		return fmt.Errorf("record the last applied entry: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.applied = to
	return nil
}

// Learn records term changes, and syncs them if any is new.
func (h *History) Learn(changes []TermChange) error {
	if len(changes) == 0 {
		return nil
	}
	h.writing.Lock()
	defer h.writing.Unlock()
	all := slices.Concat(h.changes, changes)
	slices.SortStableFunc(all, func(a, b TermChange) int { return cmp.Compare(a.First.Term, b.First.Term) })
	all = slices.CompactFunc(all, func(a, b TermChange) bool { return a.First.Term == b.First.Term })
	if all = all[max(len(all)-termChangesMax, 0):]; slices.Equal(all, h.changes) {
		return nil
	}
	content := ondisk.EncodeValue([]byte(termsFile), AppendTermChanges(nil, all...))
	if err := h.admit(len(content)); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(h.dir, termsFile), content, 0o600); err != nil {
		return fmt.Errorf("record where a term begins in the log: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.changes = all
	return nil
}

// Applied returns what the History knows of the log up to the last applied command.
func (h *History) Applied() Applied {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.changes)
	for n > 0 && h.changes[n-1].First.Index > h.applied.Index { // from a snapshot that is not restored yet
		n--
	}
	return Applied{h.applied, h.changes[:n:n]}
}

func (h *History) close() error { return errors.Join(h.file.Sync(), h.file.Close()) }

// Applied describes the committed beginning of a log. Its Changes must not be modified.
type Applied struct {
	Last    Position     // of the last command; zero if there is none
	Changes []TermChange // ascending; some may be missing
}

// ChangeTo returns the change with which the commands of a term begin, if it is known.
func (a Applied) ChangeTo(term uint64) (TermChange, bool) {
	i, ok := slices.BinarySearchFunc(a.Changes, term, func(c TermChange, term uint64) int {
		return cmp.Compare(c.First.Term, term)
	})
	if !ok {
		return TermChange{}, false
	}
	return a.Changes[i], true
}

// ExcludesEntry reports whether no log can have both this beginning and an entry at p.
func (a Applied) ExcludesEntry(p Position) bool {
	if p.Index >= a.Last.Index {
		return excludes(p, a.Last)
	}
	return excludes(p, a.Last) || slices.ContainsFunc(a.Changes, func(c TermChange) bool {
		return excludes(p, c.Last) || excludes(p, c.First)
	})
}

// ExcludesChange reports whether no log can have both this beginning and the change c.
func (a Applied) ExcludesChange(c TermChange) bool {
	if own, ok := a.ChangeTo(c.First.Term); ok {
		return own != c
	}
	return c.Last.Index < a.Last.Index && a.Last.Index < c.First.Index || a.ExcludesEntry(c.Last) || a.ExcludesEntry(c.First)
}

// excludes reports whether no log has entries at both positions, because terms never fall in a log.
// The zero Position excludes nothing.
func excludes(p, q Position) bool {
	return p.Index > 0 && q.Index > 0 && (p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term)
}

// AppendTermChanges encodes changes. The format is stored on disk and sent to other nodes.
func AppendTermChanges(b []byte, changes ...TermChange) []byte {
	for _, c := range changes {
		b = append(append(b, ondisk.EncodePosition(c.Last)...), ondisk.EncodePosition(c.First)...)
		b = binary.BigEndian.AppendUint64(b, c.Sum)
	}
	return b
}

// ParseTermChanges is the reverse of AppendTermChanges.
func ParseTermChanges(b []byte) (changes []TermChange) {
	const first, sum, size = ondisk.PositionSize, 2 * ondisk.PositionSize, 2*ondisk.PositionSize + 8
	for ; len(b) >= size; b = b[size:] {
		changes = append(changes,
			TermChange{ondisk.ParsePosition(b), ondisk.ParsePosition(b[first:]), binary.BigEndian.Uint64(b[sum:])})
	}
	return changes
}
