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
	for _, c := range []struct{ burst, interval, want string }{
		{"0", "0", "gap 9001 to 9005"}, {"0", "1", ""}, {"20000", "0", ""},
		{"100", "60000000", "gap 91 to 9005, gap 1 to 9"},
	} {
		dir := t.TempDir()
		must.Succeed(t, os.Symlink(c.burst, filepath.Join(dir, "log-rate-limit-burst:a.service")))
		must.Succeed(t, os.Symlink(c.interval, filepath.Join(dir, "log-rate-limit-interval:a.service")))
		synctest.Test(t, func(t *testing.T) {
			warnings := &recording{}
			j := &journalSink{limit: limitOf(dir, "0::/a.service"), send: func(line []byte, p journal.Priority) error {
				if p == journal.PriWarning {
					return warnings.write(line)
				}
				return nil
			}}
			lines := make([]Line, 9005)
			for i := range lines {
				lines[i].Index = uint64(i + 1)
			}
			must.Succeed(t, j.write(must.Get(encode(lines...))))
			time.Sleep(journalInterval + time.Second)
			must.Succeed(t, j.write(must.Get(encode(lines[:9]...))))
			warnings.mustBe(t, c.want)
		})
	}
}

func TestJournal_EachSettingOfThePackagedUnitLiftsTheLimit(t *testing.T) {
	liftsLimit := func(dir, cgroups string) bool { return limitOf(dir, cgroups) == rateLimit{} }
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
