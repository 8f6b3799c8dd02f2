package gossip

import (
	"context"
	"log"
	"log/slog"
	"strings"

	"golang.org/x/time/rate"
)

// gossipLogger returns a logger that converts memberlist's log lines to slog records. It passes on
// one warning or error a second on average, because memberlist repeats them many times a second
// while nodes are missing. Messages about events that the ring logs itself become debug messages.
func gossipLogger(l *slog.Logger) *log.Logger {
	return log.New(&gossipWriter{log: l, logLimit: rate.NewLimiter(1, 10)}, "", 0)
}

type gossipWriter struct {
	log      *slog.Logger
	logLimit *rate.Limiter
}

// loggedElsewhere are the beginnings of messages about events that the ring logs itself.
var loggedElsewhere = []string{"ignoring alive message", "Refuting an alive message", "Marking ", "Conflicting address"}

func (w *gossipWriter) Write(line []byte) (int, error) {
	level, text := gossipLevel(strings.TrimSpace(string(line)))
	if level < slog.LevelWarn || w.logLimit.Allow() {
		args := []any{"component", "memberlist"}
		if strings.Contains(text, "crypt") { // memberlist has no error values to test for
			args = append(args, "err", text)
			text = "gossip refused: the other side has another gossip key, or one side has none; " +
				"gossip.key must be the same on all nodes"
		}
		w.log.Log(context.Background(), level, text, args...)
	}
	return len(line), nil
}

// gossipLevel splits a line "[WARN] memberlist: text" into level and text.
func gossipLevel(line string) (slog.Level, string) {
	level := slog.LevelDebug
	if tag, rest, ok := strings.Cut(line, "] "); ok && strings.HasPrefix(tag, "[") {
		line = rest
		if tag == "[WARN" || tag == "[ERR" || tag == "[ERROR" {
			level = slog.LevelWarn
		}
	}
	line = strings.TrimPrefix(line, "memberlist: ")
	for _, w := range loggedElsewhere {
		if strings.HasPrefix(line, w) {
			return slog.LevelDebug, line
		}
	}
	return level, line
}
