package audit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-systemd/v22/journal"

	"dfs/test/must"
)

func TestJournal_MarksTheLinesBeyondItsRateLimit(t *testing.T) {
	for isLimited, want := range map[bool]string{true: "gap 9001 to 9005", false: ""} {
		synctest.Test(t, func(t *testing.T) {
			warnings := &recording{}
			j := &journalSink{isLimited: isLimited, send: func(line []byte, p journal.Priority) error {
				if p == journal.PriWarning {
					return warnings.write(line)
				}
				return nil
			}}
			lines := make([]Line, journalBurst+5)
			for i := range lines {
				lines[i].Index = uint64(i + 1)
			}
			must.Succeed(t, j.write(must.Get(encode(lines...))))
			time.Sleep(journalInterval + time.Second)
			must.Succeed(t, j.write(must.Get(encode(lines[:9]...))))
			warnings.mustBe(t, want)
		})
	}
}

func TestJournal_EachSettingOfThePackagedUnitLiftsTheLimit(t *testing.T) {
	unit := string(must.Get(os.ReadFile("../../../.packaging/dfsnode.service")))
	for _, c := range []struct{ line, name, value string }{
		{"LogRateLimitIntervalSec=1us", "interval", "1"}, {"LogRateLimitBurst=10000000", "burst", "10000000"},
	} {
		dir := t.TempDir()
		must.Succeed(t, os.Symlink(c.value, filepath.Join(dir, "log-rate-limit-"+c.name+":dfsnode.service")))
		if !strings.Contains(unit, "\n"+c.line+"\n") || !liftsLimit(dir, "0::/system.slice/dfsnode.service\n") {
			t.Errorf("%s is missing, or is not recognized", c.line)
		}
		if liftsLimit(dir, "0::/system.slice/other.service\n") || liftsLimit(dir, "") {
			t.Errorf("%s counts for another unit", c.line)
		}
	}
}
