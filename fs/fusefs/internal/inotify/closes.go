package inotify

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

const (
	// A writer is asked again after askDelayMin if it has changed a watched file since. Otherwise the delay
	// doubles, up to askDelayMax.
	askDelayMin = 50 * time.Millisecond
	askDelayMax = time.Second
	// watchesAgeMax is for how long open files are asked about after their watches have ended.
	watchesAgeMax = time.Minute
)

// questions asks other mounts whether they have closed the files that they have written. It does so in
// the background, so that a silent mount delays only its own files.
type questions struct {
	ask     func(context.Context, fs.SessionID, []fs.Ino) (fs.Writing, error)
	writers map[fs.SessionID]*schedule
	answers chan answer
	running sync.WaitGroup
}

// schedule says when a writer is asked next.
type schedule struct {
	asking bool
	asked  time.Time
	delay  time.Duration
}

// answer is the reply to a question about the writes of one session.
type answer struct {
	writer fs.SessionID
	writes []*write
	parts  []fs.Writing // one for each fs.WriterCheckMax writes, until a call has failed
	seen   uint64       // the index of the last change that came before the question
}

// hurry is called when a session has changed a file that waits for its close.
func (q *questions) hurry(writer fs.SessionID) {
	if s := q.writers[writer]; s != nil {
		s.delay = askDelayMin
	}
}

// start sends the questions that are due. seen is the index of the last change from the stream.
func (q *questions) start(ctx context.Context, open map[fs.SessionID][]*write, seen uint64) {
	maps.DeleteFunc(q.writers, func(writer fs.SessionID, s *schedule) bool {
		return open[writer] == nil && !s.asking && time.Since(s.asked) > askDelayMin
	})
	for writer, writes := range open {
		s := cmp.Or(q.writers[writer], &schedule{})
		if s.asking || time.Since(s.asked) < s.delay {
			continue
		}
		q.writers[writer] = &schedule{asking: true, asked: time.Now(), delay: min(max(2*s.delay, askDelayMin), askDelayMax)}
		inos := make([]fs.Ino, len(writes))
		for i, w := range writes {
			inos[i] = w.Ino
		}
		q.running.Go(func() {
			a := answer{writer, writes, q.askAll(ctx, writer, inos), seen}
			select {
			case q.answers <- a:
			case <-ctx.Done():
			}
		})
	}
}

func (q *questions) askAll(ctx context.Context, writer fs.SessionID, inos []fs.Ino) (parts []fs.Writing) {
	for part := range slices.Chunk(inos, fs.WriterCheckMax) {
		w, err := q.ask(ctx, writer, part)
		if err != nil { // the mount logs an outage, and the question is repeated
			break
		}
		parts = append(parts, w)
	}
	return parts
}

// receive applies an answer.
func (q *questions) receive(a answer) {
	q.writers[a.writer].asking = false
	for i, w := range a.writes[:min(len(a.writes), len(a.parts)*fs.WriterCheckMax)] {
		part := &a.parts[i/fs.WriterCheckMax]
		w.answer(part.Inos, max(part.Index, a.seen))
	}
}

// replayCloses replays the closes that are known, and asks about the other files. The stream is at upto.
func (p *Replayer) replayCloses(ctx context.Context, q *questions, upto fs.Position) error {
	if len(p.unclosed.files) == 0 {
		return nil
	}
	p.scanWatches(ctx, time.Now().Add(-watchesAgeMax))
	for _, w := range p.unclosed.closed(upto) {
		refused, err := p.replayClose(ctx, w)
		if err = cmp.Or(ctx.Err(), err); err != nil { // the next helper, or the next process, replays it
			return err
		}
		p.unclosed.replayed(w, refused)
	}
	if ctx.Err() != nil { // the scan may be missing
		return ctx.Err()
	}
	q.start(ctx, p.unclosed.open(p.watched), upto.Index)
	return nil
}

func (p *Replayer) replayClose(ctx context.Context, w *write) (refused bool, err error) {
	a, err := p.conn.FS.Getattr(ctx, w.Ino)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist), nil
	}
	return p.replayCalls(ctx, planClose(w.Name.Dir, w.Name.String(), &a, p.watched, p.conn.NodeOf))
}
