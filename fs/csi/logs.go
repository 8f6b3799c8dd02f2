package csi

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	logPrefix = "csi-"
	// logKeep is how long the log of a mount that has ended stays after its last line. It may be the only
	// record of a loss.
	logKeep = 30 * 24 * time.Hour
)

func (n *node) logFile(volume string) string {
	name := strings.Trim(strings.ReplaceAll(volume, "/", "-"), "-")
	return filepath.Join(n.LogDir, logPrefix+name[:min(len(name), 200)]+".log")
}

// removeOldLogs removes the logs of volumes that have left this machine. After an error, the next call
// tries again.
func (n *node) removeOldLogs() {
	used := map[string]bool{}
	for _, args := range processesOf(filepath.Base(n.Mount[0])) {
		for _, arg := range args {
			used[arg] = true
		}
	}
	logs, _ := filepath.Glob(n.logFile("*"))
	for _, log := range logs {
		if info, err := os.Stat(log); err == nil && !used[log] && time.Since(info.ModTime()) > logKeep {
			n.log.Info("removing an old log that no mount uses", "file", log)
			_ = os.Remove(log)
		}
	}
}
