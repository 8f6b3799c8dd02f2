package config

import (
	"io"
	"log/slog"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/repeatlog"
)

type Log struct {
	Level  string // debug, info, warn, error
	Format string // text, json, auto
}

var levels = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
}

func (l *Log) register(flags *pflag.FlagSet) {
	flags.StringVar(&l.Level, "log-level", "info", "lowest level to log: debug, info, warn or error")
	flags.StringVar(&l.Format, "log-format", "auto", "text (key=value), json, or auto: text on a terminal, json elsewhere")
}

func (l *Log) Validate() error {
	if _, ok := levels[l.Level]; !ok {
		return usagef("--log-level %q: want debug, info, warn or error", l.Level)
	}
	if l.Format != "text" && l.Format != "json" && l.Format != "auto" {
		return usagef("--log-format %q: want text, json or auto", l.Format)
	}
	return nil
}

// New returns a logger that writes to w, without repetitions (package repeatlog). l must be valid.
func (l *Log) New(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: levels[l.Level]}
	if l.Format == "json" || l.Format == "auto" && !printable.IsTerminal(w) {
		return slog.New(repeatlog.New(slog.NewJSONHandler(w, options)))
	}
	return slog.New(repeatlog.New(slog.NewTextHandler(w, options)))
}
