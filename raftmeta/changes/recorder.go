// Package changes reports what happens to the directory tree: create, write, rename and so on, with
// paths.
//
// A node applies the Raft log. While it does, a [Recorder] turns each transaction into changes,
// with the paths that were valid at that moment. A [Feed] keeps the latest changes in memory. Each
// [Watcher] reads them at its own pace and selects those below the directory that it watches. A
// slow watcher delays nobody: it is told that it has missed changes. While nobody watches,
// recording costs one atomic read per log entry.
//
// Caveat: a node reports what it has applied itself, so it may be behind the leader. See DESIGN.md.
package changes

import (
	"errors"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Recorder turns transactions into changes while they are applied. Only the goroutine that applies
// the log may use it.
type Recorder struct {
	feed       *Feed
	generation uint64 // the Feed's generation that names is valid for
	names      *nameCache
	observe    *func(*Observation) // may be nil; a pointer keeps the type comparable
}

// Observation is a change with its cause. Its paths are empty if none leads to the inode.
type Observation struct {
	fs.Change
	Op          fs.Op
	Attr        *fs.Attr // after the operation
	By          fs.Actor
	Certificate string // of the session
	// Discards says that Op has shortened a file, or has set its size to 0. If a transaction does that in
	// steps, only the last one has it.
	Discards bool
	// Uploads says that Op is one of two with which a file without a name replaces another one: the Link
	// that gives it a temporary name, or the Rename that follows at once.
	Uploads bool
}

// Observe makes the Recorder follow the log from the entry after applied on, and pass each change to fn,
// which must not keep it. An operation on a file does not say which hard link was used, so fn gets its
// change once for each known path. Observe is called before the first watch.
func (t *Recorder) Observe(applied uint64, fn func(*Observation)) {
	t.observe = &fn
	_, _ = t.feed.addWatcher(func() uint64 { return applied }) // the first one has room
}

// NewRecorder returns a Recorder that publishes to f.
func NewRecorder(f *Feed) *Recorder { return &Recorder{feed: f, names: newNameCache()} }

// Watching reports whether anybody watches. Call it once before each log entry; the result is valid
// for the whole entry.
func (t *Recorder) Watching() bool {
	begun := t.feed.generation.Load()
	if begun != t.generation { // changes were missed since then
		t.names.reset()
		t.generation = begun
	}
	return begun != 0
}

// Entry starts to record one log entry.
func (t *Recorder) Entry(index uint64) *Entry { return &Entry{t: t, index: index} }

// Entry collects the changes that the transactions of one log entry make.
type Entry struct {
	t     *Recorder
	index uint64
	n     uint32
	list  []*event
}

// event is a change with its locations. An inode with several names has several.
type event struct {
	fs.Change
	at, to []*location
}

// Step records one transaction.
type Step struct {
	e       *Entry
	tx      *fs.Tx
	entries entries
	mount   fs.Mount
	owner   fs.Owner
	cause   Observation // of the current operation

	// of inodes, before the current operation; used to recognize renames that do nothing
	versions map[fs.Ino]uint64
	sizes    map[fs.Ino]uint64 // likewise, of the files that the transaction truncates
}

// Before reads the paths of all inodes that a transaction affects. Call it with the state before
// the transaction. It returns nil if the transaction was decided before, because repeating it
// changes nothing.
func (e *Entry) Before(v state.View, tx *fs.Tx) (*Step, error) {
	outcome, err := v.Outcome(tx.ID, tx.Epoch)
	if err != nil || outcome != state.Undecided {
		return nil, err
	}
	session, _, err := v.Session(tx.ID.Session)
	if err != nil {
		return nil, err
	}
	s := &Step{e: e, tx: tx, entries: entries{}, mount: session.Mount, owner: session.Owner,
		versions: map[fs.Ino]uint64{}, sizes: map[fs.Ino]uint64{}}
	e.t.names.scansLeft = scanMax
	for _, op := range tx.Ops {
		for _, ino := range op.Effects().Changes { // inodes that it finds by name are known from its result
			if err := s.entries.load(v, e.t.names, ino); err != nil {
				return nil, err
			}
		}
		if err := errors.Join(s.recordVersion(v, op), s.recordSize(v, op)); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// recordVersion remembers the version of the inode that a Rename moves. If the version stays the
// same, the rename did nothing.
func (s *Step) recordVersion(v state.View, op fs.Op) error {
	o, ok := op.(*fs.Rename)
	if !ok {
		return nil
	}
	attr, err := v.Lookup(o.Parent, o.Name)
	if err == nil {
		s.versions[attr.Ino] = attr.Version
	}
	if refused := (*fs.Error)(nil); errors.As(err, &refused) && refused.Code != fs.CodeCorrupt {
		// an earlier operation of the transaction creates it, or the rename will be refused
		return nil
	}
	return err
}

// After emits the changes of a transaction according to its result. A nil Step does nothing.
func (s *Step) After(r *fs.TxResult) {
	if s == nil || r == nil || r.Err != fs.CodeOK || len(r.Results) != len(s.tx.Ops) {
		return
	}
	written := map[fs.Ino]bool{}
	for i, op := range s.tx.Ops {
		by := s.tx.Actors.Of(i).Under(s.owner.Scope.Squash)
		s.cause = Observation{Op: op, Attr: &r.Results[i].Attr, By: by, Certificate: s.owner.Name}
		s.cause.Discards = s.followSize(i, s.cause.Attr)
		s.cause.Uploads = s.isUploadAt(r.Results, i) || s.isUploadAt(r.Results, i-1)
		s.emitOp(op, &r.Results[i], written)
	}
}

// isUploadAt reports whether the operations of Observation.Uploads begin at an index.
func (s *Step) isUploadAt(results []fs.Result, i int) bool {
	ops := s.tx.Ops
	if i < 0 || i+1 >= len(ops) {
		return false
	}
	link, isLink := ops[i].(*fs.Link)
	rename, isRename := ops[i+1].(*fs.Rename)
	return isLink && isRename && results[i].Attr.Nlink == 1 && rename.Parent == link.Parent && rename.Name == link.Name &&
		rename.NewParent == link.Parent && rename.Flags == 0 && results[i+1].Replaced.Ino != 0 &&
		s.tx.Actors.Of(i) == s.tx.Actors.Of(i+1)
}

// emit numbers a change and adds it to the entry. It counts changes without a location too, because
// the numbers must be the same on all nodes.
func (s *Step) emit(c fs.Change, at, to []*location) {
	s.e.n++
	c.Position = fs.Position{Index: s.e.index, N: s.e.n}
	c.Session, c.Host, c.Mount = s.tx.ID.Session, s.mount.Host, s.mount.Path
	if len(at)+len(to) > 0 {
		s.e.list = append(s.e.list, &event{c, at, to})
	}
	if observe := s.e.t.observe; observe != nil {
		c.Path, c.To = firstPath(at), firstPath(to)
		s.cause.Change = c
		(*observe)(&s.cause)
		for i := 1; i < min(len(at), entriesMax); i++ {
			s.cause.Path = at[i].path
			(*observe)(&s.cause)
		}
	}
}

func firstPath(list []*location) string {
	if len(list) == 0 {
		return ""
	}
	return list[0].path
}
