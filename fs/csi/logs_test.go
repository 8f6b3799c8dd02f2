package csi

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/must"
)

func TestOldLogs_AreRemovedUnlessAMountUsesThem(t *testing.T) {
	n := &node{log: slog.New(slog.DiscardHandler), NodeConfig: NodeConfig{LogDir: t.TempDir(), Mount: []string{"sh"}}}
	ages := map[string]time.Duration{n.logFile("gone"): 2 * logKeep, n.logFile("recent"): logKeep / 2,
		n.logFile("quiet"): 2 * logKeep, filepath.Join(n.LogDir, "other.log"): 2 * logKeep}
	for log, age := range ages {
		if err := errors.Join(os.WriteFile(log, nil, 0o600), os.Chtimes(log, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
	}
	mount := exec.Command("sh", "-c", "echo; read line; true", n.logFile("quiet"))
	in, out := must.Get(mount.StdinPipe()), must.Get(mount.StdoutPipe())
	if err := mount.Start(); err != nil {
		t.Fatal(err)
	}
	must.Get(out.Read(make([]byte, 1))) // now /proc has its arguments
	n.removeOldLogs()
	if err := errors.Join(in.Close(), mount.Wait()); err != nil {
		t.Fatal(err)
	}
	for log := range ages {
		if _, err := os.Stat(log); (err != nil) != (log == n.logFile("gone")) {
			t.Errorf("%s: %v", log, err)
		}
	}
}
