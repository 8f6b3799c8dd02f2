package trash

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"dfs/test/must"
)

// Plain directories stand for the snapshots and the trash. A hard link has the times of its file, as the
// copy of an unchanged file in a snapshot does.
func TestUndelete_PrefersReplacedContentToACopyOfThePresentFile(t *testing.T) {
	const snapshot = "d/.snapshots/s/f"
	ctime := func(path string) syscall.Timespec { return must.Get(os.Lstat(path)).Sys().(*syscall.Stat_t).Ctim }
	for name, trashed := range map[string]string{
		"the file was replaced":   "d/.snapshots/.trash/f",
		"its folder was replaced": ".snapshots/.trash/d/f",
		"nothing was replaced":    "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			want := snapshot
			must.Succeed(t, os.MkdirAll(".snapshots", 0o755))
			must.Succeed(t, os.MkdirAll(filepath.Dir(snapshot), 0o755))
			if trashed != "" {
				want = trashed
				must.Succeed(t, os.MkdirAll(filepath.Dir(trashed), 0o755))
				must.Succeed(t, os.WriteFile(trashed, []byte("old"), 0o644))
			}
			must.Succeed(t, os.WriteFile("d/f", []byte("new"), 0o644))
			must.Succeed(t, os.Link("d/f", snapshot))
			for linked := ctime("d/f"); ctime("d/f") == linked; { // until the kernel's coarse clock has ticked
				must.Succeed(t, os.Chmod("d/f", 0o600))
			}
			s := &search{pastName: ".snapshots", errs: io.Discard}
			got, err := s.newest(t.Context(), must.Get(filepath.Abs("d/f")))
			if err != nil || got.String() != must.Get(filepath.Abs(want)) {
				t.Errorf("the copy is %q, %v; want %s", got, err, want)
			}
		})
	}
}
