package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
)

// writerCheckWait bounds the wait for the reply of a writer's mount.
const writerCheckWait = time.Second

var _ fs.WriterChecker = (*Leader)(nil)

// CheckWriter implements fs.WriterChecker. See DESIGN.md, "Writer checks".
func (l *Leader) CheckWriter(ctx context.Context, s fs.Session, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	e, err := l.ownSession(ctx, s)
	if err == nil {
		inos, err = l.pinnable(ctx, e.Session, inos) // it learns nothing about files that it may not see
	}
	if err != nil {
		return fs.Writing{}, fmt.Errorf("check session %d: %w", writer, err)
	}
	open, known := l.sessions.stillWriting(ctx, writer, inos)
	w := fs.Writing{Inos: open}
	if len(open) == len(inos) {
		return w, nil
	}
	err = l.read(ctx, func(view *readView) error { // for a deposed leader, all sessions go away
		_, live, err := view.Session(writer)
		if w.Index = view.index; live && !known {
			w.Inos = inos
		}
		return err
	})
	if err != nil {
		return fs.Writing{}, fmt.Errorf("check session %d: %w", writer, err)
	}
	return w, nil
}

// stillWriting returns those of inos that a session may be writing. known says whether the session is in
// the table.
func (t *sessionTable) stillWriting(ctx context.Context, id fs.SessionID, inos []fs.Ino) (open []fs.Ino, known bool) {
	ctx, cancel := context.WithTimeout(ctx, writerCheckWait)
	defer cancel()
	t.mu.Lock()
	e := t.sessions[id]
	if e == nil || e.life.GivesWay(t.clock.Now()) {
		t.mu.Unlock()
		return nil, e != nil
	}
	st := e.stream
	attached := st != nil && st.confirmed
	replies := attached && st.checksWriters
	t.mu.Unlock()
	switch {
	case replies:
		return st.askWriter(ctx, inos), true
	case attached:
		return t.stillPinned(ctx, e, inos), true
	}
	return inos, true
}

// stillPinned is for a mount of an older version, whose pins do not tell readers from writers. A file
// may be open before a keepalive has reported it, so the mount must send one first.
func (t *sessionTable) stillPinned(ctx context.Context, e *session, inos []fs.Ino) []fs.Ino {
	pinned := func() []fs.Ino {
		t.mu.Lock()
		defer t.mu.Unlock()
		return slices.DeleteFunc(slices.Clone(inos), func(ino fs.Ino) bool { _, ok := e.pins[ino]; return !ok })
	}
	if len(pinned()) == len(inos) {
		return inos
	}
	t.l.tidying.rounds.Add(1)
	number, reported := t.l.tidyNumber(), false
	err := t.awaitAll(ctx, func(other *session) bool {
		reported = !e.confirms || e.tidied >= number
		return reported || other != e
	})
	if err != nil || !reported {
		return inos
	}
	return pinned()
}

// writerCheck is a question to a mount that a call waits for.
type writerCheck struct {
	number uint64
	reply  chan []fs.Ino // has room for one
}

// askWriter sends the mount a writer check. Without a reply it returns all of inos.
func (s *stream) askWriter(ctx context.Context, inos []fs.Ino) []fs.Ino {
	check := &writerCheck{reply: make(chan []fs.Ino, 1)}
	s.t.mu.Lock()
	s.lastWriterCheck++
	check.number = s.lastWriterCheck
	queued := s.out.CheckWriter(inos, check.number)
	if queued {
		s.writerChecks = append(s.writerChecks, check)
	}
	s.t.mu.Unlock()
	if !queued {
		return inos
	}
	select {
	case writing := <-check.reply:
		return slices.DeleteFunc(slices.Clone(inos), func(ino fs.Ino) bool {
			_, found := slices.BinarySearch(writing, ino)
			return !found
		})
	case <-ctx.Done():
		s.t.mu.Lock()
		defer s.t.mu.Unlock()
		s.writerChecks = slices.DeleteFunc(s.writerChecks, func(other *writerCheck) bool { return other == check })
		return inos
	}
}

// answerWriterChecks passes a keepalive's reply to the calls that wait for it. Each event has its own
// reply, so the checks that are left up to that number were all in one event. t.mu is held.
func (s *stream) answerWriterChecks(b *fs.Keepalive) {
	writing := slices.Sorted(slices.Values(b.Writing))
	for ; len(s.writerChecks) > 0 && s.writerChecks[0].number <= b.WriterCheck; s.writerChecks = s.writerChecks[1:] {
		s.writerChecks[0].reply <- writing
	}
}
