package protect

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/internal/config"
	"dfs/test/must"
)

func TestKeepFlags_AcceptUnlimitedAndTypedNumbers(t *testing.T) {
	cmd := &cobra.Command{}
	keep := addKeepFlags(cmd)
	config.AcceptTyped(cmd.Flags())
	must.Succeed(t, cmd.ParseFlags([]string{"--keep=unlimited", "--keep-daily= 010", "--keep-hourly=1_000"}))
	if got := must.Get(keep.retention()); got != (backup.Retention{Last: backup.Unlimited, Daily: 10, Hourly: 1000}) {
		t.Errorf("%v", got)
	}
}

func TestTighterFlags_ListWhatWillGo(t *testing.T) {
	const older, newer = "2020-01-01T00-00-00.000Z", "2020-02-01T00-00-00.000Z"
	place, out, cmd := t.TempDir(), &strings.Builder{}, backupPruneCommand()
	must.Succeed(t, os.Mkdir(place+"/metadata", 0o700))
	for _, name := range []string{"cluster", "metadata/" + older, "metadata/" + newer} {
		must.Succeed(t, os.WriteFile(place+"/"+name, []byte("c1\n"), 0o600))
	}
	cmd.Flags().String("key-file", "", "")
	cmd.SetOut(out)
	cmd.SetArgs([]string{place, "--keep=1", "--dry-run", "--yes"})
	must.Succeed(t, cmd.ExecuteContext(t.Context())) // a real run would fail on these dumps
	j := &backupJob{cmd: cmd, cfg: backup.CreateConfig{Retention: backup.Retention{Last: 1}}}
	must.Succeed(t, j.announceRules(t.Context(), must.Get(backup.Open(t.Context(), place))))
	for text, want := range map[string]int{older: 2, newer: 1, "become the rules": 1} {
		if strings.Count(out.String(), text) != want {
			t.Errorf("want %q %d times in:\n%s", text, want, out)
		}
	}
}

func TestClock_NeedsAMajorityOfTheNodes(t *testing.T) {
	for want, offsets := range map[time.Duration][]time.Duration{1: {-99, 0, 1}, -99: {-99, 0}, 98: {99, 0, 98}} {
		if got := majorityOffset(offsets); got != want {
			t.Errorf("%v: %v, want %v", offsets, got, want)
		}
	}
}
