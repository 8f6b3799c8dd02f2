package statedb

import (
	"cmp"
	"errors"
	"io"

	badger "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/ristretto/v2/z"

	"dfs/fs"
	"dfs/raftmeta/storage/internal/ondisk"
	"dfs/raftmeta/storage/internal/snapshot"
)

// Loaded is a state that was read from a snapshot file, but is not in use yet. The caller should
// call Install; a Loaded that is not installed is removed at the next start.
type Loaded struct {
	Position
	owner *StateDB
	db    *database
}

// Load reads a snapshot file, which ReadView.Dump has written, into a new database. It does not
// change the state in use. ErrCorrupt: the file is damaged. ErrNoSpace: the disk is full.
func (s *StateDB) Load(from io.Reader) (*Loaded, error) {
	next, err := s.createDB()
	if err != nil {
		return nil, err
	}
	at, err := next.load(from, s.disk.Admit, s.faults)
	if err == nil {
		err = s.faults.At("restore.filled")
	}
	if err != nil {
		return nil, errors.Join(err, s.discard(next))
	}
	return &Loaded{at, s, next}, nil
}

// Install replaces the state in use by the loaded one. After a crash the node has one or the other.
// Read views that are open can still be read. After an error the StateDB must not be used any more.
func (l *Loaded) Install() error {
	l.owner.writing.Lock()
	defer l.owner.writing.Unlock()
	return l.owner.replace(l.db)
}

// load reads a snapshot file into d, which is empty.
func (d *database) load(from io.Reader, admit func(int) error, faults fs.Faults) (at Position, err error) {
	var f *loader
	begin := func(p Position) { f = newLoader(d, p, admit) }
	err = snapshot.ReadDump(from, begin, func(key, value []byte) error {
		if err := faults.At("restore.pair"); err != nil {
			return err
		}
		return f.set(key, value)
	})
	if f == nil {
		return Position{}, err
	}
	return f.at, f.finish(err)
}

// loadCheckBytes is how many bytes a loader writes before it checks again that the disk has space.
const loadCheckBytes = 4 << 20

// streamBytes is how many bytes a loader passes to Badger at once.
const streamBytes = 4 << 20

// loader writes a whole state into an empty database. The keys must come in rising order, because
// Badger writes them to tables of the last level, without memtables and compactions.
type loader struct {
	StateChecksum
	d       *database
	at      Position
	members *Members // nil: unknown
	stream  *badger.StreamWriter
	buf     *z.Buffer       // for stream
	admit   func(int) error // returns an error if the disk has no space for so many bytes
	allowed int64           // the size of d at which admit must be called again
	refused error           // Badger cannot begin
	err     error           // of set, for callbacks that cannot return it
}

func newLoader(d *database, at Position, admit func(int) error) *loader {
	f := &loader{d: d, at: at, stream: d.db.NewStreamWriter(), buf: z.NewBuffer(2*streamBytes, "loader"), admit: admit}
	f.refused = f.stream.Prepare()
	return f
}

func (f *loader) set(key, value []byte) error {
	k := stateKey(key)
	stored := ondisk.EncodeValue(k, value)
	f.add(ondisk.ChecksumIn(stored))
	if f.d.size += int64(len(k) + len(stored)); f.d.size > f.allowed {
		if err := f.admit(loadCheckBytes); err != nil {
			return err
		}
		f.allowed = f.d.size + loadCheckBytes
	}
	if f.refused != nil {
		return f.refused
	}
	badger.KVToBuffer(&pb.KV{Key: k, Value: stored, Version: f.timestamp(), StreamId: 1}, f.buf)
	if f.buf.LenNoPadding() < streamBytes {
		return nil
	}
	return f.flush()
}

func (f *loader) timestamp() uint64 { return max(f.at.Index, 1) }

func (f *loader) flush() error {
	defer f.buf.Reset()
	return f.stream.Write(f.buf)
}

// finish flushes everything, and writes the checkpoint and the members. If err is not nil, the state is
// incomplete: then finish drops what is not written yet and returns err.
func (f *loader) finish(err error) error {
	defer func() { _ = f.buf.Release() }() // it is memory of Go
	if err = cmp.Or(err, f.refused); err == nil {
		err = f.flush()
	}
	if err != nil {
		f.stream.Cancel()
		return err
	}
	if err := f.stream.Flush(); err != nil {
		return err
	}
	return f.writeCheckpoint()
}

// writeCheckpoint must come after the stream, whose tables Badger adds to its manifest in any order.
// Then a manifest that loses its end loses the checkpoint before any of the keys.
func (f *loader) writeCheckpoint() error {
	txn := f.d.db.NewTransactionAt(f.timestamp(), true)
	defer txn.Discard()
	err := cmp.Or(f.d.log.reserve(ownBytes), txn.SetEntry(appliedEntry(Checkpoint{f.at, f.StateChecksum}, f.d.size, f.members)))
	if err == nil && f.members != nil {
		err = txn.Set([]byte(keyMembers), f.members.encode())
	}
	if err != nil {
		return err
	}
	return txn.CommitAt(f.timestamp(), nil)
}
