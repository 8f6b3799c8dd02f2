package record

import (
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// OwnInosMax is how many allocated ranges of inode numbers the state remembers for a bound session
// (see SessionRecord.Bound). The session can create inodes only in these newest ranges.
const OwnInosMax = 8

// SessionRecord is a live session.
type SessionRecord struct {
	fs.Session
	Owner fs.Owner
	Mount fs.Mount
	// The session will not ask again about transactions with a lower Seq. It starts at 1.
	Done uint64
	// For a bound session: the last ranges allocated to it, at most
	// OwnInosMax.
	Inos []fs.InoRange
	// While Absence says that the session is away, no leader acknowledges its keepalives.
	Absence command.AbsenceMark
	// Suspended says that the leader may have taken its leases; see command.Suspend.
	Suspended      bool
	Suspension     Suspension // 0 if it was suspended below LevelSuspensionNumbers
	LockedByOthers LockedInos
	Locks          command.LockNote
}

// Suspension numbers the suspensions of all sessions, from 1. KeySuspensions has the last number. It is
// not among the Counters, because "dfs backup" of older versions must decode these.
type Suspension uint64

func (r *Suspension) wire(c *wire.Coder) { wire.Uint(c, r) }

// LockedInos is a bounded set of inodes. Once it is full, it counts as containing every inode.
type LockedInos []fs.Ino

// lockedMax is the size from which on the set has all inodes.
const lockedMax = 4096

// MayHave reports whether the set contains an inode. A full set returns true for every inode.
func (l LockedInos) MayHave(ino fs.Ino) bool { return len(l) >= lockedMax || slices.Contains(l, ino) }

// Add adds an inode, unless it is 0.
func (l *LockedInos) Add(ino fs.Ino) {
	if ino != 0 && !l.MayHave(ino) {
		*l = append(*l, ino)
	}
}

func (r *SessionRecord) wire(c *wire.Coder) {
	wire.Uint(c, &r.ID)
	wire.Uint(c, &r.Epoch)
	c.Uint64(&r.Done)
	command.WireMount(c, &r.Mount)
	command.WireOwner(c, &r.Owner)
	wire.Uint(c, &r.Root)
	wire.Slice(c, &r.Inos, command.WireInoRange)
	wire.Required(c, 1, &r.Absence, wire.Uint)
	wire.Required(c, 2, &r.Suspended, (*wire.Coder).Bool)
	wire.Required(c, 3, &r.Suspension, wire.Uint)
	wire.Required(c, 4, &r.LockedByOthers, wireLocked)
	wire.Required(c, 5, &r.Locks, command.WireLockNote)
	if c.Decoding() {
		r.Squash = r.Owner.Scope.Squash
	}
}

func wireLocked(c *wire.Coder, l *LockedInos) { wire.Slice(c, (*[]fs.Ino)(l), wire.Uint[fs.Ino]) }

// Bound reports whether a session is restricted to a subtree, or to some users.
func (r *SessionRecord) Bound() bool { return r.Root != fs.RootIno || r.Squash.On() }

// Allocated reports whether a bound session may create an inode with this number.
func (r *SessionRecord) Allocated(ino fs.Ino) bool {
	return slices.ContainsFunc(r.Inos, func(own fs.InoRange) bool { return own.From <= ino && ino < own.From+fs.Ino(own.N) })
}

// HideParent hides the inode number of the directory above the session's root.
func (r *SessionRecord) HideParent(a *fs.Attr) {
	if _, ino := a.Ino.Snapshot(); r.Bound() && ino == r.Root && a.Parent != 0 {
		a.Parent = a.Ino
	}
}

func (r *SessionRecord) HideParents(result fs.Result) fs.Result {
	for _, a := range []*fs.Attr{&result.Attr, &result.Parent, &result.Replaced} {
		r.HideParent(a)
	}
	return result
}

// CheckWritable refuses with ErrReadOnly if the session is read-only.
func (r *SessionRecord) CheckWritable() error {
	if r.Mount.ReadOnly {
		return Refuse(fs.ErrReadOnly)
	}
	return nil
}

// FillDerived sets the fields that are not stored with the session, because they follow from the
// configuration, the nodes and the session's other fields.
func FillDerived(r *SessionRecord, config *Config, n *Counters) {
	r.Cluster = config.Cluster
	r.ReadOnly, r.NeedsFileRef, r.Squash = r.Mount.ReadOnly, r.Owner.Scope.HidesFiles(), r.Owner.Scope.Squash
	r.TimeoutMillis = config.SessionTimeout
	r.Replicas, r.MinReplicas = config.Replicas, MinReplicas(config, n)
}

func ReadSession(r Reader, id fs.SessionID) (*SessionRecord, error) {
	s := &SessionRecord{}
	ok, err := Get(r, SessionKey(id), s)
	if err != nil || !ok {
		return nil, err
	}
	return s, nil
}

// StoredResult is the stored TxResult of a decided transaction.
type StoredResult struct{ Result []byte }

func (r *StoredResult) wire(c *wire.Coder) { c.Blob(&r.Result) }

func ReadResult(r Reader, tx fs.TxID) (*fs.TxResult, error) {
	var a StoredResult
	ok, err := Get(r, ResultKey(tx.Session, tx.Seq), &a)
	if err != nil || !ok {
		return nil, err
	}
	result, err := command.DecodeResult(a.Result)
	if err != nil {
		return nil, Corrupt("decode the stored result of transaction %v: %v", tx, err)
	}
	return result, nil
}

// CommittedKey exists for the last transactions that a session has committed before its end.
func CommittedKey(tx fs.TxID) []byte { return key2(KeyCommitted, uint64(tx.Session), tx.Seq) }

// EachResult calls fn for the stored results of a session.
func EachResult(r Reader, s fs.SessionID, fn func(fs.TxID, *fs.TxResult)) error {
	prefix := Key1(KeyResult, uint64(s))
	return Scan(r, prefix, PrefixEnd(prefix), func(key, _ []byte) (bool, error) {
		seq, err := KeyNumber(key, len(prefix))
		if err != nil {
			return false, err
		}
		id := fs.TxID{Session: s, Seq: seq}
		result, err := ReadResult(r, id)
		if err == nil {
			fn(id, result)
		}
		return err == nil, err
	})
}
