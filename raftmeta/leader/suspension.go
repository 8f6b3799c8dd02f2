package leader

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
)

// resume is the first step of Attach. If the session is suspended, and held does not answer that,
// it returns the stream that tells the mount. It also returns such a stream, with Conflict set, if the
// work conflicts and the next session can take the locks over. Otherwise the session becomes active, or ends.
func (t *sessionTable) resume(ctx context.Context, e *session, held *fs.Held) (refusal fs.Stream, err error) {
	begun := false
	err = t.withSession(ctx, e.Session, func(e *session) error {
		switch {
		case e.life.Phase() != lifecycle.Suspended:
			return e.checkActive()
		case !held.CanResume:
			t.step(e, lifecycle.Expire, "others have needed its leases, and its version of dfs cannot resume")
			return e.checkActive()
		case held.Work.Suspension != uint64(e.life.Mark()):
			refusal = newSuspensionStream(e.life.Mark(), false)
			return nil
		}
		t.step(e, lifecycle.Resume, "")
		begun = true
		return nil
	})
	if !begun {
		return refusal, err
	}
	conflict, err := t.findConflict(ctx, e, &held.Work)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && conflict == "" {
		t.step(e, lifecycle.Resumed, "")
		return nil, nil
	}
	t.step(e, lifecycle.ResumeFailed, "")
	if err == nil && held.Work.MovesLocks && t.locks.mayMove(e, held.Work.Locked) {
		t.l.logger.Info("the work of a session conflicts; its locks go to the mount's next session", "session", e.ID,
			"reason", conflict)
		return newSuspensionStream(e.life.Mark(), true), nil
	}
	if err == nil {
		t.step(e, lifecycle.Expire, conflict)
	}
	return nil, cmp.Or(err, e.checkActive())
}

// findConflict acquires the leases for a session's work, which makes other mounts commit theirs. It
// then says why the work cannot be kept, or returns "".
func (t *sessionTable) findConflict(ctx context.Context, e *session, work *fs.Work) (string, error) {
	check := func(v *readView) (string, error) { return v.ConflictOf(e.ID, work) }
	if conflict, err := readValue(ctx, t.l, check); err != nil || conflict != "" { // it may not even see the inodes
		return conflict, err
	}
	if err := t.leases.Restore(ctx, e.ID, revokeTimeout(&e.Session), work.Bases); err != nil {
		return "", err
	}
	return readValue(ctx, t.l, check)
}

// newSuspensionStream returns the stream that tells a mount of a suspension. It takes no keepalives.
func newSuspensionStream(mark command.AbsenceMark, isConflict bool) fs.Stream {
	n := &suspensionStream{events: make(chan fs.Event, 1)}
	n.events <- fs.Event{Suspension: uint64(mark), Conflict: isConflict}
	return n
}

type suspensionStream struct {
	events chan fs.Event
	closed sync.Once
}

func (*suspensionStream) Send(fs.Keepalive) error { return nil }

func (n *suspensionStream) Recv() (fs.Event, error) {
	if event, ok := <-n.events; ok {
		return event, nil
	}
	return fs.Event{}, fmt.Errorf("the stream: %w", fs.ErrClosed)
}

func (n *suspensionStream) Close() error {
	n.closed.Do(func() { close(n.events) })
	return nil
}
