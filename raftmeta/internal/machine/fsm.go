package machine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/audit"
	"dfs/raftmeta/internal/longlock"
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

// Applied is the result of a log entry: one reply for each command in its batch, or the error for
// which the node stops.
type Applied struct {
	Replies []state.Reply
	Err     error
}

// Config connects an FSM with its node. Its functions are called while entries are applied.
type Config struct {
	DB          *storage.StateDB
	Progress    *Progress
	Checkpoints *consensus.Checkpoints
	Feed        *changes.Feed
	Audit       *audit.Log // nil: there is none
	Faults      fs.Faults
	Logger      *slog.Logger

	Fail     func(error)                                                 // stops the node
	Decided  func(index uint64, cmd command.Command, reply *state.Reply) // a command was applied; must not block
	Restored func()                                                      // the state was replaced; must not block

	Synced  func(index uint64) error                            // see storage.Log.WaitSynced
	Reached func(storage.Position, ...storage.TermChange) error // see storage.History.Advance
	Newest  func() ([]*raft.SnapshotMeta, error)                // lists the snapshots, the newest first

	// Awaited reports whether this node leads, or has proposed commands. Others who wait for an entry
	// get it up to postponeMax later.
	Awaited func() bool
	// AwaitSpace is called before each write, and may block while the disk is full. It may be nil.
	AwaitSpace func()
}

// FSM applies the log to the state. Raft calls ApplyBatch, Snapshot and Restore from one goroutine.
// On a follower ApplyBatch only collects the entries, and they are applied a little later. A caller
// that needs all entries that Raft has passed on calls ApplyPostponed.
//
// If the database fails, or this version does not understand an entry, the FSM applies no more
// entries, so that it never skips one. It calls Config.Fail, and the node stops.
type FSM struct {
	cfg      Config
	ctx      context.Context // ends when the node stops
	recorder *changeRecorder
	failed   atomic.Pointer[error]

	mu             longlock.RWMutex // held while entries are applied; guards the fields below
	handed         uint64           // the last entry that was applied, or need not be applied again
	members        *storage.Members // at handed; nil: unknown
	postponed      []*raft.Log      // after handed
	postponedBytes int
}

// New returns the FSM of a node that stops when ctx ends.
func New(ctx context.Context, cfg Config) *FSM {
	return &FSM{cfg: cfg, ctx: ctx, recorder: newChangeRecorder(&cfg)}
}

// Resume says where Raft begins to replay the log. It is called before Raft starts.
func (f *FSM) Resume(from storage.Recovery) { f.handed, f.members = from.Begin, from.Members }

var _ raft.BatchingFSM = (*FSM)(nil)

// Apply implements raft.FSM.
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. If nobody waits for the entries, it may postpone them, and
// its replies are nil.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	f.mu.Lock()
	defer f.mu.Unlock()
	awaited := f.cfg.Awaited()
	if len(f.postponed) == 0 && !awaited {
		time.AfterFunc(postponeMax, f.ApplyPostponed)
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

// ApplyPostponed returns when all entries are applied that Raft has passed to ApplyBatch.
func (f *FSM) ApplyPostponed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.postponed) > 0 {
		f.applyAll()
	}
}

// applyAll applies the postponed entries in order, and writes them in groups of whole entries.
func (f *FSM) applyAll() []any {
	logs := f.postponed
	f.postponed, f.postponedBytes = nil, 0
	responses := make([]any, len(logs))
	if err := f.cfg.Synced(logs[len(logs)-1].Index); err != nil && f.broken() == nil {
		_ = f.stop(err) // broken returns it from now on
	}
	for done := 0; done < len(logs); {
		n, err := 0, f.broken()
		if err == nil {
			n, err = f.applyGroup(logs[done:], responses[done:])
		}
		if err != nil {
			for i := done; i < len(logs); i++ {
				responses[i] = &Applied{Err: err}
			}
			return responses
		}
		done += n
	}
	return responses
}

func (f *FSM) broken() error {
	if err := f.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (f *FSM) stop(err error) error {
	f.failed.Store(&err)
	f.cfg.Fail(err)
	return err
}

// applyGroup applies entries until the group is full, writes the group, and returns the number of
// its entries.
func (f *FSM) applyGroup(logs []*raft.Log, responses []any) (int, error) {
	snap, err := f.cfg.DB.Read()
	if err != nil {
		return 0, f.stop(err)
	}
	g := &group{Overlay: state.NewOverlay(snap.Reader()), bytesMax: f.cfg.DB.WriteBytes(), before: snap.Position}
	defer snap.Close()
	n := 0
	for _, l := range logs {
		responses[n] = &Applied{}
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
			f.report(l.Index, g.commands[l.Index], responses[i].(*Applied))
		}
	}
	f.recorder.publish(g.last.Index)
	f.handed = logs[n-1].Index
	f.cfg.Progress.Advance(f.handed)
	return n, nil
}

func (f *FSM) applyEntry(g *group, l *raft.Log) (*Applied, error) {
	batch, err := command.ViewBatch(l.Data)
	if err != nil {
		return nil, fmt.Errorf("log entry %d: %w", l.Index, err)
	}
	a := &Applied{Replies: make([]state.Reply, len(batch))}
	if tooLate(l) {
		for i := range a.Replies {
			a.Replies[i].Err = fs.CodeUnavailable
		}
		g.add(l, nil)
		return a, nil
	}
	cmds := make([]command.Command, len(batch))
	f.recorder.begin(l)
	for i, data := range batch {
		var by fs.Operator
		if cmds[i], by, err = command.DecodeWithOperator(data); err != nil {
			return nil, fmt.Errorf("log entry %d: %w", l.Index, err)
		}
		f.recorder.before(g, cmds[i])
		if a.Replies[i], err = state.Apply(g, l.Index, cmds[i]); err != nil {
			return nil, fmt.Errorf("log entry %d: %w", l.Index, err)
		}
		f.recorder.after(cmds[i], by, &a.Replies[i])
	}
	g.add(l, cmds)
	return a, nil
}

// tooLate reports whether a batch entered the log in a later term than the one for which it was
// proposed; see raftmeta.Node.ProposeIn.
func tooLate(l *raft.Log) bool {
	return len(l.Extensions) > 0 && !bytes.Equal(l.Extensions, EncodeTerm(l.Term))
}

func (f *FSM) write(g *group) error {
	if g.last.Index == 0 {
		return nil
	}
	if err := f.cfg.Faults.At("apply.before"); err != nil {
		return err
	}
	if f.cfg.AwaitSpace != nil {
		f.cfg.AwaitSpace()
	}
	if err := f.cfg.DB.Write(g.Overlay, g.last, f.members); err != nil {
		return err
	}
	if err := f.cfg.Reached(g.last, g.changes...); err != nil {
		return err
	}
	f.cfg.Checkpoints.Add(f.cfg.DB.Checkpoint())
	return f.cfg.Faults.At("apply.after")
}

func (f *FSM) report(index uint64, cmds []command.Command, a *Applied) {
	for i, cmd := range cmds {
		f.cfg.Decided(index, cmd, &a.Replies[i])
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

func (g *group) add(l *raft.Log, cmds []command.Command) {
	at := storage.Position{Index: l.Index, Term: l.Term}
	if g.commands == nil {
		g.commands = make(map[uint64][]command.Command)
	}
	if last := cmp.Or(g.last, g.before); last.Index > 0 && last.Term != at.Term {
		g.changes = append(g.changes, storage.TermChange{Last: last, First: at, Sum: storage.CommandSum(l.Data)})
	}
	g.commands[at.Index], g.last = cmds, at
}

func (g *group) full() bool { return g.Len() >= groupKeys || g.bytes >= g.bytesMax }

// Snapshot implements raft.FSM. It returns fs.ErrBusy while Raft replays the log after a start. At
// that time the state contains later entries than Raft knows of, and the snapshot would get an
// index that is too low.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	f.ApplyPostponed()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.broken(); err != nil {
		return nil, err
	}
	snap, err := f.cfg.DB.Read()
	if err != nil {
		return nil, err
	}
	if f.handed < snap.Index {
		snap.Close()
		return nil, fmt.Errorf("entry %d is applied, but only %d replayed yet: %w", snap.Index, f.handed, fs.ErrBusy)
	}
	return &fsmSnapshot{f.ctx, snap, f.cfg.Faults}, nil
}

type fsmSnapshot struct {
	ctx    context.Context // see FSM
	snap   *storage.ReadView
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

// Restore implements raft.FSM. It fills a new database from the snapshot, which then replaces the
// old one. After an error before the replacement, the old state remains in use. After a later
// error, the node stops.
func (f *FSM) Restore(from io.ReadCloser) error {
	f.ApplyPostponed()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.broken(); err != nil {
		return err
	}
	next, err := f.cfg.DB.Load(from)
	if err != nil {
		return err
	}
	f.cfg.Checkpoints.Clear()
	if err := next.Install(); err != nil {
		return f.stop(err)
	}
	if err := f.cfg.Reached(next.Position); err != nil {
		return f.stop(err)
	}
	f.cfg.Checkpoints.Add(f.cfg.DB.Checkpoint())
	if _, err := Level(f.cfg.DB); err != nil {
		return f.stop(err)
	}
	f.cfg.Restored()
	f.recorder.lose(next.Index, "this node has caught up from a snapshot; other nodes have the lines")
	f.handed, f.members = next.Index, nil
	if list, err := f.cfg.Newest(); err == nil && len(list) > 0 { // otherwise the next start reads more of the log
		f.members = storage.MembersIn(list[0])
	}
	f.cfg.Progress.Advance(next.Index)
	return nil
}

// EncodeTerm encodes a term for the extensions of a log entry.
func EncodeTerm(term uint64) []byte { return binary.BigEndian.AppendUint64(nil, term) }
