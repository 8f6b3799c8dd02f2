package machine

import (
	"context"
	"io"
	"time"

	"dfs/fs/retry"
)

// paceAfter is how long a pacedWriter is used without pauses. A pause is as long as the work since the
// last one, and that is at least paceWork.
const (
	paceAfter = time.Second
	paceWork  = 50 * time.Millisecond
)

// pacedWriter lets a snapshot of a large state take only half of a processor, and half of what the
// disk can do, so that the node can serve others meanwhile.
type pacedWriter struct {
	io.Writer
	ctx            context.Context // of the whole snapshot
	began, resumed time.Time
}

func newPacedWriter(ctx context.Context, w io.Writer) *pacedWriter {
	now := time.Now()
	return &pacedWriter{w, ctx, now, now}
}

// Write implements io.Writer. It fails when the context has ended.
func (w *pacedWriter) Write(p []byte) (int, error) {
	if worked := time.Since(w.resumed); worked >= paceWork && time.Since(w.began) > paceAfter {
		_ = retry.Sleep(w.ctx, worked) // checked below
		w.resumed = time.Now()
	}
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.Writer.Write(p)
}
