// Package audit writes a node's audit log: a line of JSON for each change of names or rights, and for
// each act of an operator.
//
// The lines come from the Raft log as this node applies it. So each node with metadata writes the same
// ones, whichever node leads. They wait in a bounded queue, and one goroutine writes them.
//
// Invariant: for each entry that the node has applied, the log gets its lines, or a line "gap" that
// covers it. A bookmark says up to which entry that is durable, so the next start marks what a crash lost.
//
// Caveat: nothing waits for the log. After a crash or a failed write, lines may be repeated.
package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"dfs/fs/broadcast"
	"dfs/fs/durable"
)

const (
	queuedMax = 64 << 20        // bytes of the lines that wait
	period    = time.Second     // between two writes, at least
	closeMax  = 3 * time.Second // for the last write
)

// closedMark follows the index in the bookmark if the log has written all its lines at Close.
const closedMark = " closed"

// Log is the audit log of one node. Any goroutine may call its methods, and only Close waits.
type Log struct {
	sink     sink
	bookmark string // the path of its file
	logger   *slog.Logger

	due, closing, closed chan struct{}

	mu      sync.Mutex
	queue   []Line
	queued  int    // bytes
	upTo    uint64 // the last entry that is covered by the queue, or by what was written
	failure error  // of the last write
	missed  gap    // comes after the queue
}

// gap is a range of entries without lines, which ends at Log.upTo. The zero value is none.
type gap struct {
	from uint64
	why  string
}

// Open starts to write to a file, or to Journal. applied is the last entry that the node has applied.
func Open(target, bookmark string, applied uint64, logger *slog.Logger) (*Log, error) {
	to, err := openSink(target)
	if err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	return start(to, bookmark, applied, logger), nil
}

func start(to sink, bookmark string, applied uint64, logger *slog.Logger) *Log {
	l := &Log{sink: to, bookmark: bookmark, logger: logger,
		due: make(chan struct{}, 1), closing: make(chan struct{}), closed: make(chan struct{})}
	text, err := os.ReadFile(bookmark)
	index, wasClosed := strings.CutSuffix(string(text), closedMark)
	l.upTo, _ = strconv.ParseUint(index, 10, 64) // without it, all earlier entries count as missing
	why := "the node has stopped before it wrote them, or has run without this log"
	if errors.Is(err, os.ErrNotExist) {
		why = "the log begins here"
	}
	l.upTo = min(l.upTo, applied) // after a recovery, other entries may get the later indexes
	if err == nil && !wasClosed { // acts on this node have no index
		l.beginGap(why)
	}
	l.Miss(applied, why)
	l.saveBookmark(index)
	broadcast.Notify(l.due)
	go l.run()
	return l
}

// Add takes the lines of all entries since the last call, up to an index. That is 0 for an act that
// concerns only this node.
func (l *Log) Add(upTo uint64, lines ...Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queued >= queuedMax && len(lines) > 0 {
		l.beginGap("the log could not be written in time")
	} else if len(lines) > 0 {
		l.endGap()
		l.enqueue(lines...)
	}
	l.upTo = max(l.upTo, upTo)
	broadcast.Notify(l.due)
}

// Miss says that the lines of the entries since the last call, up to an index, are unknown.
func (l *Log) Miss(upTo uint64, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if upTo > l.upTo {
		l.beginGap(why)
		l.upTo = upTo
		broadcast.Notify(l.due)
	}
}

// Failure returns the error of the last write.
func (l *Log) Failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}

// beginGap, endGap and enqueue are called with mu held.
func (l *Log) beginGap(why string) {
	if l.missed.from == 0 {
		l.missed = gap{l.upTo + 1, why}
	}
}

func (l *Log) endGap() {
	if g := l.missed; g.from != 0 {
		l.missed = gap{}
		l.enqueue(Line{Time: time.Now(), Index: l.upTo, Event: "gap",
			Detail: fmt.Sprintf("lines may be missing from index %d on: %s", g.from, g.why)})
	}
}

func (l *Log) enqueue(lines ...Line) {
	for _, line := range lines {
		l.queue = append(l.queue, line)
		l.queued += line.bytes()
	}
}

func (l *Log) run() {
	defer close(l.closed)
	defer l.flush(closedMark)
	for {
		select {
		case <-l.due:
			l.flush("")
		case <-l.closing:
			return
		}
		select {
		case <-time.After(period):
		case <-l.closing:
			return
		}
	}
}

// flush writes the queue. After an error the lines stay there, for the next round.
func (l *Log) flush(mark string) {
	l.mu.Lock()
	if l.queued < queuedMax {
		l.endGap()
	}
	lines, size, covered := l.queue, l.queued, l.upTo
	if l.missed.from != 0 { // its line follows when there is room
		covered, mark = l.missed.from-1, ""
		broadcast.Notify(l.due)
	}
	l.mu.Unlock()
	err := l.write(lines)
	l.mu.Lock()
	l.failure = err
	l.mu.Unlock()
	if err != nil {
		l.logger.Warn("cannot write the audit log; its lines wait in memory until there are too many", "err", err)
		broadcast.Notify(l.due)
		return
	}
	l.mu.Lock()
	l.queue, l.queued = slices.Clone(l.queue[len(lines):]), l.queued-size
	l.mu.Unlock()
	l.saveBookmark(strconv.FormatUint(covered, 10) + mark)
}

func (l *Log) saveBookmark(text string) {
	if err := durable.WriteFile(l.bookmark, []byte(text), 0o600); err != nil {
		l.logger.Warn("cannot note how far the audit log is; the next start may mark a gap", "err", err)
	}
}

func (l *Log) write(lines []Line) error {
	if len(lines) == 0 {
		return nil
	}
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false) // so that grep finds a name with "&"
	for _, line := range lines {
		line.Time = line.Time.UTC()
		if err := out.Encode(&line); err != nil {
			return err
		}
	}
	return l.sink(text.Bytes())
}

// Close writes the last lines. If the file hangs, Close leaves the goroutine behind, so that the node
// can stop.
func (l *Log) Close() {
	close(l.closing)
	select {
	case <-l.closed:
	case <-time.After(closeMax):
		l.logger.Warn("the audit log hangs, so its last lines are lost")
	}
}
