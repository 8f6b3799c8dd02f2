package main

import (
	"os"
	"strings"
	"testing"

	"dfs/test/must"
)

func TestWithheldOptions_AreThoseThatMountWasAskedFor(t *testing.T) {
	table := t.TempDir() + "/fstab"
	const lines = "#a /x\\040y dfs suid\na /z dfs suid\na /x\\040y dfs noauto,suid,dev\na /x\\040y/ dfs defaults,dev 0 0\n"
	must.Succeed(t, os.WriteFile(table, []byte(lines), 0o600))
	for args, want := range map[string]string{
		"-t dfs -o ro,suid,dev a DIR": "suid dev", "a DIR -vosuid": "suid", "-v a DIR": "", "--source a DIR": "",
		"DIR": "dev", "-a -O suid": "dev", "--options=suid --target DIR": "suid dev", "-o defaults,nosuid a DIR": "",
		"--make-shared a DIR": "", "--options-mode ignore DIR": "", "-o suid --make-shared a DIR": "suid",
	} {
		if got := withheldOptions(append(strings.Fields(args), "-T", table), "a", "/x y"); strings.Join(got, " ") != want {
			t.Errorf("mount %s: %q, want %q", args, got, want)
		}
	}
}
