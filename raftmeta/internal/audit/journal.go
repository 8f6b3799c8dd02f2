package audit

import (
	"bytes"
	"cmp"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/journal"
)

// Journal is the target that means systemd's journal.
const Journal = "journal"

// By default journald takes at least 10,000 messages of a unit in 30 s; see journald.conf(5). It
// drops the others, and does not tell the sender.
const (
	journalInterval = 30 * time.Second
	journalBurst    = 10_000
	liftedBurst     = 10_000_000 // more than journald can take in that time
)

const liftAdvice = "set LogRateLimitIntervalSec=1us in the node's unit"

// rateLimit is how many lines journald takes in an interval. The zero value is no limit.
type rateLimit struct {
	lines    uint64
	interval time.Duration
}

// journalSink sends lines to journald, and marks those that its rate limit may have dropped.
type journalSink struct {
	send   func(line []byte, priority journal.Priority) error
	limit  rateLimit
	sentAt []time.Time // of the last lines within the interval; at most limit.lines
}

func openJournal(logger *slog.Logger) (sink, error) {
	if !journal.Enabled() {
		return nil, errors.New("this machine has no journal of systemd; give the path of a file")
	}
	cgroups, _ := os.ReadFile("/proc/self/cgroup") // without it, the limit counts as set
	j := &journalSink{send: sendToJournal, limit: limitOf("/run/systemd/units", string(cgroups))}
	if j.limit.lines > 0 {
		logger.Warn("journald may drop lines of the audit log, and the node cannot notice a limit in journald.conf; " +
			liftAdvice)
	}
	return j.write, nil
}

func sendToJournal(line []byte, priority journal.Priority) error {
	return journal.Send(string(bytes.TrimSpace(line)), priority, map[string]string{"SYSLOG_IDENTIFIER": "dfs-audit"})
}

var serviceName = regexp.MustCompile(`[^/\n]+\.service`)

// limitOf returns the rate limit of the unit of a process, or journald's default. It reads the symlinks
// in dir, through which systemd tells journald.
func limitOf(dir, cgroups string) rateLimit {
	setting := func(name string) uint64 {
		text, _ := os.Readlink(filepath.Join(dir, "log-rate-limit-"+name+":"+serviceName.FindString(cgroups)))
		value, _ := strconv.ParseUint(text, 10, 64) // 0: not set
		return value
	}
	burst := cmp.Or(setting("burst"), journalBurst)
	interval := cmp.Or(time.Duration(setting("interval"))*time.Microsecond, journalInterval)
	if interval == time.Microsecond || burst >= liftedBurst {
		return rateLimit{}
	}
	return rateLimit{burst - burst/10, interval} // the rest is for the node's own log
}

func (j *journalSink) write(text []byte) error {
	var from, upTo uint64
	isExceeded := false
	for line := range bytes.Lines(text) {
		if err := j.send(line, journal.PriInfo); err != nil {
			return err
		}
		if j.limit.lines > 0 && j.countLine() {
			index := indexOf(line)
			from, upTo, isExceeded = cmp.Or(from, index), max(upTo, index), true
		}
	}
	if !isExceeded {
		return nil
	}
	gap, err := encode(gapLine(from, upTo, "journald limits their rate; "+liftAdvice))
	if err != nil {
		return err
	}
	return j.send(gap, journal.PriWarning) // journald counts warnings separately
}

// countLine notes that a line was sent, and reports whether it may exceed the limit.
func (j *journalSink) countLine() bool {
	for len(j.sentAt) > 0 && time.Since(j.sentAt[0]) > j.limit.interval {
		j.sentAt = j.sentAt[1:]
	}
	exceeds := uint64(len(j.sentAt)) == j.limit.lines
	if exceeds {
		j.sentAt = j.sentAt[1:]
	}
	j.sentAt = append(j.sentAt, time.Now())
	return exceeds
}
