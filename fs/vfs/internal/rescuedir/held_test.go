package rescuedir

import (
	"errors"
	"os"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestHold_TakesOnlyADirectoryThatNoOtherUserCanHaveMade(t *testing.T) {
	t.Chdir(t.TempDir())
	must.Succeed(t, os.MkdirAll("top/job", 0o700), os.Mkdir("top/open", 0o700), os.Chmod("top/open", 0o770),
		os.Symlink("job", "top/link"), os.Symlink("top", "link"))
	refused := []string{"top/open", "top/link", "link/job"}
	if os.Geteuid() == 0 {
		must.Succeed(t, os.MkdirAll("theirs/job", 0o700), os.Chown("theirs", 4001, 0),
			os.Mkdir("top/theirs", 0o700), os.Chown("top/theirs", 4001, 0))
		refused = append(refused, "theirs/job", "top/theirs")
	}
	for _, path := range refused {
		if _, err := Hold(path); err == nil {
			t.Errorf("%s is held", path)
		}
	}
	first := must.Get(Hold("top/job"))
	defer first.Close()
	if _, err := Hold("top/job"); !errors.Is(err, fs.ErrBusy) {
		t.Errorf("a second Hold: %v", err)
	}
}
