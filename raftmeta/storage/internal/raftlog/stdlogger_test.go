package raftlog

import (
	"log"
	"os"
	"testing"
)

func TestLibrary_RedirectsTheStandardLogger(t *testing.T) {
	if _, isFile := log.Writer().(*os.File); isFile {
		t.Error("raft-wal leaves the standard logger alone; remove cli.ResetStandardLogger")
	}
}
