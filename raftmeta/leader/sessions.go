package leader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lock"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// sessionTable holds what the leader remembers of the sessions. The next leader begins with an
// empty table: it gives every live session a full timeout to attach and to tell again what it
// holds.
type sessionTable struct {
	l     *Leader
	level atomic.Uint64 // the feature level at the last sync

	// mu guards everything below, also inside each session. It is held for moments only, never
	// while waiting.
	mu           sync.Mutex
	sessions     map[fs.SessionID]*session
	awayIDs      map[fs.SessionID]bool // of the sessions that are away; an index, kept by step
	pins         *pinTable
	locks        *lockService
	confirmation broadcast.Change // a keepalive has arrived
	closed       bool             // the term has ended
	// removedAt is the index of a state that contains no session which was removed from the table.
	// Sessions are only added from this state or a later one: a session must not come back.
	removedAt uint64

	// The rest is set by takeOver and never changed.

	period time.Duration   // how often the leader looks for silent sessions
	clock  *leases.Clock   // ticks when it does
	leases *leases.Manager // has its own lock, which may be taken while mu is held
}

// session is what the leader remembers of a live session.
type session struct {
	fs.Session
	owner      fs.Owner
	mount      fs.Mount
	heard      time.Duration     // when its last keepalive arrived, by sessionTable.clock
	life       lifecycle.Machine // events go through sessionTable.step
	generation uint64            // number of streams that it has had in this term
	pins       map[fs.Ino]uint64 // by inode: the generation in which the pin was last registered
	stream     *stream           // the newest one; nil if there is none
	activity   fs.Activity       // from the last keepalive
	consumers  []fs.ConsumerLoad // from the last fs.LoadReport
	endedBy    fs.Operator       // who has ended it, for the audit log
	flushed    uint64            // from the last keepalive: fs.Keepalive.Flushed
	flushing   time.Duration     // when it last flushed or had to wait, by sessionTable.clock

	lockedByOthers state.LockedInos // as far as the state is known to have them
	lockNotes      lockNotes

	confirms        bool   // its mount confirms fs.Event.Barrier and Tidy
	barrier, tidied uint64 // from its last keepalive

	checksLocks  bool            // its mount replies to lock checks
	refusedLocks map[fs.Ino]bool // the last Event.LostLocks, which may not have arrived
}

// introduce takes over what the first keepalive of a stream says about the mount's process.
// sessionTable.mu is held.
func (e *session) introduce(first *fs.Keepalive) {
	e.mount.Version, e.mount.PID = cmp.Or(first.Version, e.mount.Version), cmp.Or(first.PID, e.mount.PID)
	e.mount.Courteous = first.Courteous
}

func newSessionTable(l *Leader) *sessionTable {
	t := &sessionTable{l: l, sessions: map[fs.SessionID]*session{}, awayIDs: map[fs.SessionID]bool{}}
	t.pins = &pinTable{t: t, counts: map[fs.Ino]int{}, byOwner: map[string]int{}, reaping: map[fs.Ino]struct{}{}}
	t.locks = &lockService{t: t, Table: lock.NewTable(), waits: map[*lockWait]struct{}{}}
	return t
}

// takeOver fills the table with the live sessions. None of them has told this leader its pins,
// leases and locks yet.
func (t *sessionTable) takeOver() error {
	t.period = t.expiryPeriod()
	t.clock = leases.NewClock(2 * t.period)
	orphans, err := t.l.listOrphans(0)
	if err = cmp.Or(err, t.sync(false)); err != nil {
		return err
	}
	t.pins.oldOrphans = orphans
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leases = leases.New(t.l.term, t.clock, slices.Sorted(maps.Keys(t.sessions)))
	t.leases.SetBudget(cmp.Or(t.l.cfg.LeaseBytes, leases.BytesDefault))
	for _, e := range t.sessions {
		t.step(e, lifecycle.TakeOver, "")
	}
	return nil
}

// sync removes the sessions that have ended according to the replicated state, and adds the new
// ones. isNew says that the added ones were opened in this term, and so hold nothing that this
// leader does not know.
func (t *sessionTable) sync(isNew bool) error {
	var gone []*session
	err := t.l.local(func(s *readView) error {
		list, err := s.Sessions()
		if err != nil {
			return fmt.Errorf("list the sessions: %w", err)
		}
		level, err := s.Level()
		if err != nil {
			return fmt.Errorf("read the feature level: %w", err)
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if s.index < t.removedAt {
			return nil // the next call does it
		}
		t.level.Store(level)
		live := make(map[fs.SessionID]bool, len(list))
		for i := range list {
			live[list[i].ID] = true
			t.add(&list[i], isNew)
		}
		for id, e := range t.sessions {
			if !live[id] && s.index >= uint64(e.Epoch) { // else the session is newer than the read view
				t.remove(e, s.index)
				gone = append(gone, e)
			}
		}
		return nil
	})
	for _, e := range gone {
		t.release(e)
	}
	return err
}

// end proposes the end of a session. After it is applied, end removes the session.
func (t *sessionTable) end(ctx context.Context, s fs.Session, expired bool) error {
	if _, err := t.l.change(ctx, &command.EndSession{Session: s.ID, Epoch: s.Epoch, Expired: expired}); err != nil {
		return err
	}
	var gone *session
	err := t.l.local(func(view *readView) error { // the local state has applied the command
		t.mu.Lock()
		defer t.mu.Unlock()
		if e := t.sessions[s.ID]; e != nil && e.Epoch == s.Epoch {
			t.remove(e, view.index)
			gone = e
		}
		return nil
	})
	if gone != nil {
		t.release(gone)
	}
	return err
}

// add adds a session, unless it is in the table. mu is held.
func (t *sessionTable) add(s *state.SessionRecord, isNew bool) {
	if t.sessions[s.ID] != nil {
		return
	}
	e := &session{Session: s.Session, owner: s.Owner, mount: s.Mount, heard: t.clock.Now(), life: lifecycle.Opened(),
		pins: map[fs.Ino]uint64{}, lockedByOthers: s.LockedByOthers, lockNotes: inheritedLockNotes(s.Locks)}
	t.sessions[s.ID] = e
	if isNew {
		t.leases.Open(s.ID)
		return
	}
	e.life = lifecycle.Inherited(s.Absence, s.Suspended)
	// The record does not say whether the session is courteous. To assume it is safe: the leader
	// takes no lease from a session before its first keepalive. Only mounts have a path.
	e.mount.Courteous = e.life.IsAway() || path.IsAbs(s.Mount.Path)
}

// remove removes a session after its end has been applied, together with its locks, and ends its
// stream. at is the index of a state without the session. mu is held. The caller must then call
// release without mu.
func (t *sessionTable) remove(e *session, at uint64) {
	delete(t.sessions, e.ID)
	t.step(e, lifecycle.Remove, "")
	t.removedAt = max(t.removedAt, at)
	t.locks.Drop(e.ID)
	t.locks.checks.Drop(e.ID)
	t.locks.wakeWaiters()
}

// release removes the leases, reservations and pins of a session that was removed.
func (t *sessionTable) release(e *session) {
	t.leases.Drop(e.ID)
	t.l.reservations.Drop(e.ID)
	t.pins.dropAll(e)
}

// withSession calls fn for a live session, with mu held. ErrFenced: the session has ended.
func (t *sessionTable) withSession(ctx context.Context, s fs.Session, fn func(*session) error) error {
	for loaded := false; ; loaded = true {
		t.mu.Lock()
		e := t.sessions[s.ID]
		if t.closed || e != nil && (e.Epoch != s.Epoch || !e.life.IsEnding()) || loaded {
			defer t.mu.Unlock()
			switch {
			case t.closed:
				return t.l.log.NotLeader()
			case e == nil || e.Epoch != s.Epoch:
				return fmt.Errorf("session %d: %w", s.ID, fs.ErrFenced)
			case e.life.IsEnding():
				return e.refusal()
			}
			return fn(e)
		}
		t.mu.Unlock()
		if err := t.load(ctx, s); err != nil {
			return err
		}
	}
}

// find returns a live session, even if it is being expired. The caller may read only the fields
// that never change: Session, owner, and the host, path and scope of mount. ErrFenced: the session
// has ended.
func (t *sessionTable) find(ctx context.Context, s fs.Session) (*session, error) {
	for loaded := false; ; loaded = true {
		t.mu.Lock()
		e, closed := t.sessions[s.ID], t.closed
		if e != nil && e.Epoch == s.Epoch {
			t.noteCall(e)
		}
		t.mu.Unlock()
		switch {
		case closed:
			return nil, t.l.log.NotLeader()
		case e != nil && e.Epoch == s.Epoch && (s.Cluster == "" || s.Cluster == e.Cluster): // other clusters use the same numbers
			return e, nil
		case e != nil || loaded:
			return nil, fmt.Errorf("session %d: %w", s.ID, fs.ErrFenced)
		}
		if err := t.load(ctx, s); err != nil {
			return nil, err
		}
	}
}

// load adds a session from the replicated state, if it is there: it may have been opened since the
// last sync.
func (t *sessionTable) load(ctx context.Context, s fs.Session) error {
	for old := true; old; {
		err := t.l.read(ctx, func(view *readView) error {
			rec, ok, err := view.Session(s.ID)
			t.mu.Lock()
			defer t.mu.Unlock()
			if old = view.index < t.removedAt; ok && !old {
				t.add(&rec, true)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// close ends all streams. The mounts attach to the next leader.
func (t *sessionTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, e := range t.sessions {
		t.locks.checks.Drop(e.ID)
		if e.stream != nil {
			e.stream.out.End(t.l.log.NotLeader())
		}
	}
}

// Sessions lists the live sessions for operators.
func (l *Leader) Sessions() []fs.SessionStatus {
	t := l.sessions
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []fs.SessionStatus
	now := t.clock.Now()
	for _, e := range t.sessions {
		held, recalls, oldest := t.leases.Counts(e.ID)
		list = append(list, fs.SessionStatus{Session: e.Session, Mount: e.mount, Pins: len(e.pins), Leases: held,
			Recalls: recalls, IdleMillis: (now - e.heard).Milliseconds(), Activity: e.activity,
			Away: e.life.IsAway(), RecallMillis: oldest.Milliseconds(), Flushing: recalls > 0 &&
				now-e.flushing < min(oldest, revokeTimeout(&e.Session))})
	}
	return list
}

// Consumers lists the busiest consumers of all sessions that still send keepalives.
func (l *Leader) Consumers() (list []fs.ConsumerLoad) {
	t := l.sessions
	t.mu.Lock()
	for _, e := range t.sessions {
		if e.stream != nil && !e.life.IsAway() {
			for _, c := range e.consumers {
				c.Session = e.ID
				list = append(list, c)
			}
		}
	}
	t.mu.Unlock()
	slices.SortFunc(list, fs.Heavier)
	return list[:min(len(list), fs.ConsumersListedMax)]
}

// absent lists the sessions that are away.
func (t *sessionTable) absent() []fs.SessionID {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.awayIDs))
}

// silent lists the sessions that have lapsed or are away.
func (t *sessionTable) silent() (list []fs.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.sessions {
		if e.life.IsSilent() {
			list = append(list, id)
		}
	}
	return list
}

func (t *sessionTable) suspends() bool { return t.level.Load() >= state.LevelSuspensions }
