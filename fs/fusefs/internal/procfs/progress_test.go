package procfs

import (
	"fmt"
	"os"
	"testing"

	"dfs/test/must"
)

func TestProgress_NeedsEvidence(t *testing.T) {
	proc, thread := t.TempDir(), uint32(os.Getpid())
	dir := fmt.Sprintf("%s/%d/task/%[2]d/", proc, thread)
	must.Succeed(t, os.MkdirAll(dir, 0o700))
	var p Progress
	for _, c := range []struct {
		state, wchan, stack string
		ticks               int
		want                bool
	}{
		{"", "", "", 50, false},
		{"R", "0", "", 50, false},
		{"R", "0", "", 51, false},
		{"D", "folio_wait_bit_common", "", 50, false},
		{"D", "folio_wait_bit_common", "fuse_dentry_revalidate", 50, false},
		{"D", "folio_wait_bit_common", "ext4_sync_file", 50, true},
		{"D", "kernel_clone", "", 50, true},
		{"S", "0", "", 50, true},
		{"T", "0", "", 50, true},
		{"R", "0", "", 52, true},
	} {
		for name, text := range map[string]string{"status": "State:\t" + c.state, "wchan": c.wchan, "stack": c.stack,
			"stat": fmt.Sprintf("1 (a) R 4 5 6 7 8 9 10 11 12 13 %d 15", c.ticks)} {
			must.Succeed(t, os.WriteFile(dir+name, []byte(text), 0o600))
		}
		if got := p.HasProcessed(proc, thread); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
