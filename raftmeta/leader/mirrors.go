package leader

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/flushes"
)

// Mirror implements that method of fs.Mirrors.
func (l *Leader) Mirror(ctx context.Context) (m fs.Mirror, err error) {
	err = l.read(ctx, func(s *readView) (err error) {
		m, err = s.Mirror()
		return err
	})
	return m, err
}

// SetMirror implements that method of fs.Mirrors. Mounts commit their work before they become read-only.
func (l *Leader) SetMirror(ctx context.Context, m fs.Mirror) error {
	old, err := l.Mirror(ctx)
	if err == nil && !old.Active() {
		var end func()
		end, err = l.flushes.Await(ctx, flushes.Request{MirrorWriter: m.Writer})
		defer end()
	}
	if err == nil {
		_, err = l.change(ctx, &command.SetMirror{Mirror: m})
	}
	if err != nil {
		return err
	}
	return l.sessions.sync(true)
}

// flushFor flushes the mounts for a request. For a mirror they buffer no changes until ctx ends, because
// they could not commit them.
func (l *Leader) flushFor(ctx context.Context, r flushes.Request) error {
	if r.Tx != (fs.TxID{}) {
		return l.FlushMounts(ctx)
	}
	resume, err := l.sessions.leases.Pause(ctx)
	context.AfterFunc(ctx, resume)
	return err
}
