package main

import (
	"io"
	"log"
	"os"
	"testing"

	"dfs/cmd/internal/cli"
)

func TestStandardLogger_WritesToStandardError(t *testing.T) {
	cli.Main(command(nil), []string{"--version"}, io.Discard, io.Discard)
	if log.Writer() != os.Stderr || log.Flags() != log.LstdFlags {
		t.Errorf("it writes to a %T, with the flags %d", log.Writer(), log.Flags())
	}
}
