// Package audit writes a node's audit log: a line of JSON for each change of names or rights, for
// each replaced or shortened file, and for each act of an operator.
//
// The lines come from the Raft log as this node applies it. So each node with metadata writes the same
// ones, whichever node leads. They wait in a bounded queue, of which no user can take all, and one
// goroutine writes them.
//
// Invariant: for each entry that the node has applied, the log gets its lines, or a line "gap" that
// covers it. A bookmark says up to which entry that is durable, so the next start marks what a crash lost.
//
// Caveat: nothing waits for the log. After a crash or a failed write, lines may be repeated.
package audit

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"dfs/fs/broadcast"
	"dfs/fs/durable"
)

const (
	period      = time.Second // between two writes, unless urgentBytes wait
	urgentBytes = 1 << 20
	writeMax    = 8 << 20         // bytes in one write, roughly
	closeMax    = 3 * time.Second // for the last write
)

// rotatedLogs matches the files that the packages rotate with copytruncate.
const rotatedLogs = "/var/log/dfs/*.log"

// closedMark follows the index in the bookmark if the log has written all its lines at Close.
const closedMark = " closed"

// Log is the audit log of one node. Any goroutine may call its methods, and only Close waits.
type Log struct {
	sink     sink
	bookmark string // the path of its file
	logger   *slog.Logger

	due, urgent, closing, closed chan struct{}

	// Only run uses these.
	batch     []Line // taken from the queue, and not written yet
	batchUpTo uint64 // upTo at that time

	mu      sync.Mutex
	queue   []Line
	shares  shares // counts the queue and the batch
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
	to, err := openSink(target, logger)
	if err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	if isRotated, _ := filepath.Match(rotatedLogs, filepath.Clean(target)); isRotated { // the pattern is valid
		logger.Warn("/etc/logrotate.d/dfs truncates this audit log, which loses lines, and keeps only eight old files; "+
			"give --audit-log another path, such as /var/lib/dfs/audit.log", "path", target)
	}
	return start(to, bookmark, applied, logger), nil
}

func start(to sink, bookmark string, applied uint64, logger *slog.Logger) *Log {
	l := &Log{sink: to, bookmark: bookmark, logger: logger, shares: newShares(), urgent: make(chan struct{}, 1),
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
	for _, line := range lines {
		if u := line.user(); l.shares.hasRoom(u) {
			l.endGap()
			l.enqueue(line)
		} else {
			l.shares.drop(u, cmp.Or(line.Index, l.upTo))
		}
	}
	if l.shares.total >= urgentBytes {
		broadcast.Notify(l.urgent)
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
		l.enqueue(gapLine(g.from, l.upTo, g.why))
	}
}

func (l *Log) enqueue(lines ...Line) {
	for _, line := range lines {
		l.queue = append(l.queue, line)
		l.shares.charge(line.user(), line.bytes())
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
		urgent := l.urgent
		if l.Failure() != nil {
			urgent = nil
		}
		select {
		case <-time.After(period):
		case <-urgent:
		case <-l.closing:
			return
		}
	}
}

// flush writes all lines that wait. After an error the rest stays for the next round.
func (l *Log) flush(mark string) {
	err := l.writeBatch()
	if err == nil {
		if l.takeBatch() {
			l.logger.Warn("the audit log could not be written in time; its lines \"gap\" say whose acts are missing")
		}
		err = l.writeBatch()
	}
	l.mu.Lock()
	l.failure = err
	l.mu.Unlock()
	if err != nil {
		l.logger.Warn("cannot write the audit log; its lines wait in memory until there are too many", "err", err)
		broadcast.Notify(l.due)
		return
	}
	l.saveBookmark(strconv.FormatUint(l.batchUpTo, 10) + mark)
}

// takeBatch moves the queue and all gaps to the empty batch.
func (l *Log) takeBatch() (hasDropped bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gaps := l.shares.takeGaps()
	l.enqueue(gaps...)
	l.endGap()
	l.batch, l.batchUpTo, l.queue = l.queue, l.upTo, nil
	return len(gaps) > 0
}

func (l *Log) writeBatch() error {
	for len(l.batch) > 0 {
		n := 0
		for size := 0; n < len(l.batch) && size < writeMax; n++ {
			size += l.batch[n].bytes()
		}
		if err := l.write(l.batch[:n]); err != nil {
			return err
		}
		clear(l.batch[:n])
		l.batch = l.batch[n:]
	}
	l.batch = nil
	return nil
}

func (l *Log) saveBookmark(text string) {
	if err := durable.WriteFile(l.bookmark, []byte(text), 0o600); err != nil {
		l.logger.Warn("cannot note how far the audit log is; the next start may mark a gap", "err", err)
	}
}

// write writes lines, and releases their room in the queue.
func (l *Log) write(lines []Line) error {
	text, err := encode(lines...)
	if err == nil {
		err = l.sink(text)
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range lines {
		l.shares.charge(lines[i].user(), -lines[i].bytes())
	}
	return nil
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
