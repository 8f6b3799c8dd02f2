package audit

import (
	"bytes"
	"cmp"
	"errors"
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
	journalBurst    = 9000       // leaves some for the node's own log
	liftedBurst     = 10_000_000 // more than journald can take in that time
)

// journalSink sends lines to journald, and marks those that its rate limit may have dropped.
type journalSink struct {
	send      func(line []byte, priority journal.Priority) error
	isLimited bool
	sentAt    [journalBurst]time.Time // a ring with the times of the last lines
	oldest    int                     // in sentAt
}

func openJournal() (sink, error) {
	if !journal.Enabled() {
		return nil, errors.New("this machine has no journal of systemd; give the path of a file")
	}
	cgroups, _ := os.ReadFile("/proc/self/cgroup") // without it, the limit counts as set
	j := &journalSink{send: sendToJournal, isLimited: !liftsLimit("/run/systemd/units", string(cgroups))}
	return j.write, nil
}

func sendToJournal(line []byte, priority journal.Priority) error {
	return journal.Send(string(bytes.TrimSpace(line)), priority, map[string]string{"SYSLOG_IDENTIFIER": "dfs-audit"})
}

var serviceName = regexp.MustCompile(`[^/\n]+\.service`)

// liftsLimit reports whether the unit of a process is known to have no rate limit. It reads the
// symlinks in dir, through which systemd tells journald.
func liftsLimit(dir, cgroups string) bool {
	setting := func(name string) uint64 {
		text, _ := os.Readlink(filepath.Join(dir, "log-rate-limit-"+name+":"+serviceName.FindString(cgroups)))
		value, _ := strconv.ParseUint(text, 10, 64) // 0: not set
		return value
	}
	return setting("interval") == 1 || setting("burst") >= liftedBurst
}

func (j *journalSink) write(text []byte) error {
	var from, upTo uint64
	isExceeded := false
	for line := range bytes.Lines(text) {
		if err := j.send(line, journal.PriInfo); err != nil {
			return err
		}
		if j.isLimited && j.countLine() {
			index := indexOf(line)
			from, upTo, isExceeded = cmp.Or(from, index), max(upTo, index), true
		}
	}
	if !isExceeded {
		return nil
	}
	gap, err := encode(gapLine(from, upTo, "journald limits their rate; set LogRateLimitIntervalSec=1us in the node's unit"))
	if err != nil {
		return err
	}
	return j.send(gap, journal.PriWarning) // journald counts warnings separately
}

// countLine notes that a line was sent, and reports whether it may exceed the limit.
func (j *journalSink) countLine() bool {
	exceeds := time.Since(j.sentAt[j.oldest]) <= journalInterval
	j.sentAt[j.oldest], j.oldest = time.Now(), (j.oldest+1)%journalBurst
	return exceeds
}
