package raftmeta

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// groupKeys is the number of changed keys after which a group of entries is written. A group with
// more bytes than StateDB.WriteBytes is written earlier.
const groupKeys = 16 << 10

// A node that does not lead applies entries together, because that takes a third of the processor
// time. It applies them after postponeMax, or when there are as many as in a large batch.
const (
	postponeMax     = 20 * time.Millisecond
	postponeEntries = 256
	postponeBytes   = 1 << 20
)

// applied is the result of a log entry: one answer for each command in its batch, or the error for
// which the node stops.
type applied struct {
	answers []state.Answer
	err     error
}

// fsm applies the log to the state. Raft calls ApplyBatch, Snapshot and Restore from one goroutine.
// On a follower ApplyBatch only collects the entries, and they are applied a little later. Whoever
// needs all entries that Raft has passed on calls applyPostponed.
//
// If the database fails, or this version does not understand an entry, the fsm applies no more
// entries, so that it never skips one. It calls fail, and the node stops.
type fsm struct {
	ctx      context.Context // ends when the node stops
	db       *storage.StateDB
	progress *progress
	faults   fs.Faults
	fail     func(error)
	decided  func(index uint64, cmd command.Command, answer *state.Answer) // called after a command was applied
	restored func()                                                        // called after the whole state was replaced
	recorder *changeRecorder

	checkpoints *consensus.Checkpoints
	synced      func(index uint64) error                            // see storage.Log.WaitSynced
	reached     func(storage.Position, ...storage.TermChange) error // see storage.History.Advance

	newest func() ([]*raft.SnapshotMeta, error) // lists the snapshots, the newest first

	// awaited reports whether this node leads, or has proposed commands. Others who wait for an entry
	// (AppliedNotify) get it up to postponeMax later.
	awaited func() bool

	failed atomic.Pointer[error]

	mu             sync.Mutex       // held while entries are applied; guards the fields below
	handed         uint64           // the last entry that was applied, or need not be applied again
	members        *storage.Members // at handed; nil: unknown
	postponed      []*raft.Log      // after handed
	postponedBytes int
}

var _ raft.BatchingFSM = (*fsm)(nil)

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. If nobody waits for the entries, it may postpone them, and
// its answers are nil.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	f.mu.Lock()
	defer f.mu.Unlock()
	awaited := f.awaited()
	if len(f.postponed) == 0 && !awaited {
		time.AfterFunc(postponeMax, f.applyPostponed)
	}
	f.postponed = append(f.postponed, logs...)
	for _, l := range logs {
		f.postponedBytes += len(l.Data)
	}
	if !awaited && len(f.postponed) < postponeEntries && f.postponedBytes < postponeBytes {
		return make([]any, len(logs))
	}
	responses := f.applyAll()
	return responses[len(responses)-len(logs):]
}

// applyPostponed returns when all entries are applied that Raft has passed to ApplyBatch.
func (f *fsm) applyPostponed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.postponed) > 0 {
		f.applyAll()
	}
}

// applyAll applies the postponed entries in order, and writes them in groups of whole entries.
func (f *fsm) applyAll() []any {
	logs := f.postponed
	f.postponed, f.postponedBytes = nil, 0
	responses := make([]any, len(logs))
	if err := f.synced(logs[len(logs)-1].Index); err != nil && f.broken() == nil {
		_ = f.stop(err) // broken returns it from now on
	}
	for done := 0; done < len(logs); {
		n, err := 0, f.broken()
		if err == nil {
			n, err = f.applyGroup(logs[done:], responses[done:])
		}
		if err != nil {
			for i := done; i < len(logs); i++ {
				responses[i] = &applied{err: err}
			}
			return responses
		}
		done += n
	}
	return responses
}

func (f *fsm) broken() error {
	if err := f.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (f *fsm) stop(err error) error {
	f.failed.Store(&err)
	f.fail(err)
	return err
}

// applyGroup applies entries until the group is full, writes the group, and returns the number of
// its entries.
func (f *fsm) applyGroup(logs []*raft.Log, responses []any) (int, error) {
	snap, err := f.db.Read()
	if err != nil {
		return 0, f.stop(err)
	}
	g := &group{Overlay: state.NewOverlay(snap.Reader()), bytesMax: f.db.WriteBytes(), before: snap.Position}
	defer snap.Close()
	n := 0
	for _, l := range logs {
		responses[n] = &applied{}
		n++
		if l.Type == raft.LogConfiguration {
			f.members = &storage.Members{Index: l.Index, Configuration: l.Data}
		}
		if l.Type != raft.LogCommand || l.Index <= snap.Index {
			continue // a configuration, or an entry that was applied before the node was restarted
		}
		if responses[n-1], err = f.applyEntry(g, l); err != nil {
			return 0, f.stop(err)
		}
		if g.full() || l.Index%consensus.CheckpointInterval == 0 {
			break
		}
	}
	if err := f.write(g); err != nil {
		return 0, f.stop(err)
	}
	for i := range n {
		if l := logs[i]; l.Type == raft.LogCommand && l.Index > snap.Index {
			f.report(l.Index, g.commands[l.Index], responses[i].(*applied))
		}
	}
	f.recorder.publish(g.last.Index)
	f.handed = logs[n-1].Index
	f.progress.advance(f.handed)
	return n, nil
}

func (f *fsm) applyEntry(g *group, l *raft.Log) (*applied, error) {
	batch, err := command.DecodeBatch(l.Data)
	if err != nil {
		return nil, fmt.Errorf("log entry %d: %w", l.Index, err)
	}
	a := &applied{answers: make([]state.Answer, len(batch))}
	if tooLate(l) {
		for i := range a.answers {
			a.answers[i].Err = fs.CodeUnavailable
		}
		g.add(storage.Position{Index: l.Index, Term: l.Term}, nil)
		return a, nil
	}
	cmds := make([]command.Command, len(batch))
	f.recorder.begin(l.Index)
	for i, data := range batch {
		if cmds[i], err = command.Decode(data); err != nil {
			return nil, fmt.Errorf("log entry %d: %w", l.Index, err)
		}
		f.recorder.before(g, cmds[i])
		if a.answers[i], err = state.Apply(g, l.Index, cmds[i]); err != nil {
			return nil, fmt.Errorf("log entry %d: %w", l.Index, err)
		}
		f.recorder.after(&a.answers[i])
	}
	g.add(storage.Position{Index: l.Index, Term: l.Term}, cmds)
	return a, nil
}

// tooLate reports whether a batch entered the log in a later term than the one for which it was
// proposed; see Node.ProposeIn.
func tooLate(l *raft.Log) bool {
	return len(l.Extensions) > 0 && !bytes.Equal(l.Extensions, encodeTerm(l.Term))
}

func (f *fsm) write(g *group) error {
	if g.last.Index == 0 {
		return nil
	}
	if err := f.faults.At("apply.before"); err != nil {
		return err
	}
	if err := f.db.Write(g.Overlay, g.last, f.members); err != nil {
		return err
	}
	if err := f.reached(g.last, g.changes...); err != nil {
		return err
	}
	f.checkpoints.Add(f.db.Checkpoint())
	return f.faults.At("apply.after")
}

func (f *fsm) report(index uint64, cmds []command.Command, a *applied) {
	for i, cmd := range cmds {
		f.decided(index, cmd, &a.answers[i])
	}
}

// group contains the changes of the log entries that are written together.
type group struct {
	*state.Overlay
	bytes    int
	bytesMax int              // the group is full when it has this many
	last     storage.Position // of the last entry; zero for none
	commands map[uint64][]command.Command
	before   storage.Position // of the last command before the group
	changes  []storage.TermChange
}

func (g *group) Set(key, value []byte) error {
	g.bytes += len(key) + len(value)
	return g.Overlay.Set(key, value)
}

func (g *group) Delete(key []byte) error {
	g.bytes += len(key)
	return g.Overlay.Delete(key)
}

func (g *group) add(at storage.Position, cmds []command.Command) {
	if g.commands == nil {
		g.commands = make(map[uint64][]command.Command)
	}
	if last := cmp.Or(g.last, g.before); last.Index > 0 && last.Term != at.Term {
		g.changes = append(g.changes, storage.TermChange{Last: last, First: at})
	}
	g.commands[at.Index], g.last = cmds, at
}

func (g *group) full() bool { return g.Len() >= groupKeys || g.bytes >= g.bytesMax }

// Snapshot implements raft.FSM. It returns fs.ErrBusy while Raft replays the log after a start. At
// that time the state contains later entries than Raft knows of, and the snapshot would get an
// index that is too low.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.applyPostponed()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.broken(); err != nil {
		return nil, err
	}
	snap, err := f.db.Read()
	if err != nil {
		return nil, err
	}
	if f.handed < snap.Index {
		snap.Close()
		return nil, fmt.Errorf("entry %d is applied, but only %d replayed yet: %w", snap.Index, f.handed, fs.ErrBusy)
	}
	return &fsmSnapshot{f.ctx, snap, f.faults}, nil
}

type fsmSnapshot struct {
	ctx    context.Context // see fsm
	snap   *storage.Snapshot
	faults fs.Faults
}

// Persist implements raft.FSMSnapshot. After an error Raft deletes the snapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.faults.At("snapshot.persist"); err != nil {
		return err
	}
	if err := s.snap.Dump(newPacedWriter(s.ctx, sink)); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	_ = s.snap.Persist(s.ctx) // after an error, a start after a crash takes longer
	return nil                // Raft closes the sink, which syncs it
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() { s.snap.Close() }

// level returns the feature level of the state. state.ErrTooOld: this version of dfs does not know
// that level.
func (f *fsm) level() (uint64, error) {
	snap, err := f.db.Read()
	if err != nil {
		return 0, err
	}
	defer snap.Close()
	return snap.Level()
}

// Restore implements raft.FSM. It fills a new database from the snapshot, which then replaces the
// old one. After an error before the replacement, the old state remains in use. After a later
// error, the node stops.
func (f *fsm) Restore(from io.ReadCloser) error {
	f.applyPostponed()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.broken(); err != nil {
		return err
	}
	next, err := f.db.Load(from)
	if err != nil {
		return err
	}
	f.checkpoints.Clear()
	if err := next.Install(); err != nil {
		return f.stop(err)
	}
	if err := f.reached(next.Position); err != nil {
		return f.stop(err)
	}
	f.checkpoints.Add(f.db.Checkpoint())
	if _, err := f.level(); err != nil {
		return f.stop(err)
	}
	f.restored()
	f.recorder.feed.Lose(next.Index)
	f.handed, f.members = next.Index, nil
	if list, err := f.newest(); err == nil && len(list) > 0 { // otherwise the next start reads more of the log
		f.members = storage.MembersIn(list[0])
	}
	f.progress.advance(next.Index)
	return nil
}
