package repeatlog

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func newLog(level slog.Level) (*slog.Logger, *strings.Builder) {
	out := &strings.Builder{}
	return slog.New(New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: level}))), out
}

func TestFailureThatLasts_IsLoggedOnceAndThenRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, out := newLog(slog.LevelInfo)
		fail := func(d time.Duration) int {
			for range d / time.Second {
				log.Warn("no heartbeat", "node", "n1", "err", fs.ErrUnavailable)
				time.Sleep(time.Second)
			}
			return strings.Count(out.String(), "\n")
		}
		if n := fail(firstReminder); n != 1 {
			t.Errorf("%d lines at first:\n%s", n, out)
		}
		if n := fail(2 * nextReminder); n != 3 || !strings.Contains(out.String(), "repeated=599\n") {
			t.Errorf("%d lines after two hours:\n%s", n, out)
		}
		time.Sleep(overAfter)
		if n := fail(time.Minute); n != 5 { // the last line of the old failure, and the first of the new one
			t.Errorf("%d lines after the next failure:\n%s", n, out)
		}
	})
}

func TestShortFailure_IsCountedBeforeALaterLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, out := newLog(slog.LevelInfo)
		for range 9 {
			log.With("node", "n1").Warn("no heartbeat", "err", fs.ErrUnavailable)
		}
		time.Sleep(overAfter + time.Second)
		log.Info("something else")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(lines) != 3 || !strings.Contains(lines[1], "node=n1") || !strings.HasSuffix(lines[1], "repeated=7") {
			t.Errorf("the log is:\n%s", out)
		}
	})
}

func TestLines_AreLeftOutOnlyIfTheyRepeatAFailure(t *testing.T) {
	const rounds = 20
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		want int
		log  func(l *slog.Logger, i int)
	}{
		"other ports, times and counts": {1, func(l *slog.Logger, i int) {
			l.Warn("closed", "peer", &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: i}, "wait", time.Duration(i), "term", i,
				"err", fmt.Errorf("read 10.0.0.1:%d after %v", i, time.Duration(i)*77*time.Microsecond))
		}},
		"a library": {1, func(l *slog.Logger, i int) { l.With("component", "raft").Info(fmt.Sprint("election ", i)) }},
		"the blobs of a dead node": {1, func(l *slog.Logger, i int) {
			l.Warn("no repair", "blob", fmt.Sprint(i), "err", fs.ErrUnavailable)
		}},
		"two nodes": {2, func(l *slog.Logger, i int) { l.With("node", fmt.Sprint("n", i%2)).Warn("down", "err", broken) }},
		"two machines": {2, func(l *slog.Logger, i int) {
			l.Warn("closed", "peer", &net.TCPAddr{IP: net.IPv4(10, 0, 0, byte(i%2))}, "err", broken)
		}},
		"two causes": {2, func(l *slog.Logger, i int) { l.Warn("down", "err", []error{broken, fs.ErrNoSpace}[i%2]) }},
		"damaged blobs": {rounds, func(l *slog.Logger, i int) {
			l.Warn("damaged", "blob", fmt.Sprint(i), "err", fs.ErrCorrupt)
		}},
		"errors": {rounds, func(l *slog.Logger, i int) { l.Error("a write is lost", "ino", i, "err", broken) }},
		"events": {rounds, func(l *slog.Logger, i int) { l.Warn("session expired", "session", i) }},
	} {
		for level, want := range map[slog.Level]int{slog.LevelInfo: c.want, slog.LevelDebug: rounds} {
			log, out := newLog(level)
			for i := range rounds {
				c.log(log, i)
			}
			if n := strings.Count(out.String(), "\n"); n != want {
				t.Errorf("%s at level %s: %d lines, want %d:\n%s", name, level, n, want, out)
			}
		}
	}
}
