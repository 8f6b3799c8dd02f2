package statedb

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/snapshot"
)

// ReadView is the state after one log entry, which later writes do not change. Only one goroutine
// may use it. Its owner must close it, because Badger keeps old versions of keys for it.
type ReadView struct {
	state.View
	Checkpoint
	owner        *StateDB
	db           *database
	sizeEstimate int64 // StateDB.Size when the read view was opened
	reader       *txnReader
}

// Reader returns the read view's keys and values, for callers to which the View is not enough.
func (s *ReadView) Reader() state.Reader { return s.reader }

// Close releases the read view. It must be called once.
func (s *ReadView) Close() {
	s.reader.close()
	s.reader.txn.Discard()
	s.owner.release(s.db, s.Index)
}

// Read opens a read view of the state as it is now. Any goroutine may call it. ErrClosed: the state
// was closed.
func (s *StateDB) Read() (*ReadView, error) {
	d, at, err := s.acquire()
	if err != nil {
		return nil, err
	}
	txn := d.db.NewTransactionAt(at.Index, false)
	r := &txnReader{txn: txn, check: d.check, deleted: &d.deleted, recent: d.recent,
		empty: &emptyRanges{txn: txn, check: d.check}, ahead: readAhead{txn: txn, check: d.check}, onCorrupt: d.check.onCorrupt}
	return &ReadView{state.NewView(r), at, s, d, s.size.Load(), r}, nil
}

// Dump writes the whole state to a Raft snapshot file, in the format that StateDB.Load reads. The
// caller syncs the file.
//
// Dump also verifies that the state is complete. After an error the file must be deleted: otherwise
// damage in this node's state would spread to the nodes that restore the snapshot. ErrCorrupt: the
// state is damaged, and Config.Fail was called.
func (s *ReadView) Dump(to io.Writer) error {
	return s.DumpPart(to, func(all state.Reader) state.Reader { return all })
}

// Persist makes the state durable up to this read view. Call it before the log entries up to there are
// deleted: otherwise the node must load the snapshot file after a crash, and that takes long. An error
// has no other consequence. ErrNoSpace: the disk has no space for it.
func (s *ReadView) Persist(ctx context.Context) error { return s.owner.persist(ctx, s.db, s.Index) }

// DumpPart is like Dump, but writes only what part leaves of the state. It verifies all of it.
func (s *ReadView) DumpPart(to io.Writer, part func(all state.Reader) state.Reader) error {
	var seen StateChecksum
	reader := s.verifyingReader(&seen)
	defer reader.close()
	dump := &countingWriter{to: to}
	if err := snapshot.WriteDump(dump, part(reader), s.Position); err != nil {
		return err
	}
	if err := s.owner.verifyScan(s, seen); err != nil {
		return err
	}
	s.owner.size.Add(dump.written - s.sizeEstimate) // replaces the estimate
	return nil
}

// VerifyComplete reads the whole state, and verifies it as Dump does.
func (s *ReadView) VerifyComplete(ctx context.Context) error {
	var seen StateChecksum
	reader := s.verifyingReader(&seen)
	defer reader.close()
	err := reader.Scan([]byte(snapshot.KeysFrom), []byte(snapshot.KeysTo), func(_, _ []byte) bool { return ctx.Err() == nil })
	if err = cmp.Or(err, context.Cause(ctx)); err != nil {
		return err
	}
	return s.owner.verifyScan(s, seen)
}

// verifyingReader returns a reader whose scans look at every key in Badger, and add what they find to
// a checksum. The caller must close it before the read view.
func (s *ReadView) verifyingReader(seen *StateChecksum) *txnReader {
	r := *s.reader
	r.checksum, r.deleted, r.spare = seen, nil, nil
	return &r
}

type countingWriter struct {
	to      io.Writer
	written int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.written += int64(n)
	return n, err
}

// acquire adds a reader to the live database. The caller must call release with the database and
// the index of the checkpoint.
func (s *StateDB) acquire() (*database, Checkpoint, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.live
	if d == nil {
		return nil, Checkpoint{}, fmt.Errorf("the state is closed: %w", fs.ErrClosed)
	}
	d.refs++
	d.readers[d.applied.Index]++
	return d, d.applied, nil
}

func (s *StateDB) release(d *database, ts uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.readers[ts]--; d.readers[ts] == 0 {
		delete(d.readers, ts)
	}
	s.unref(d)
}

// unref removes one reference to d; mu is held.
func (s *StateDB) unref(d *database) {
	if d.refs--; d.refs == 0 {
		close(d.unused)
	}
}
