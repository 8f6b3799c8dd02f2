package disks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestRecordOfANewerVersion_StopsTheStart(t *testing.T) {
	path, line := filepath.Join(t.TempDir(), "DISKS"), fmt.Sprintf(`{"Version":%d}`, recordVersion+1)
	must.Succeed(t, os.WriteFile(path, []byte(line+"\n"+checksum([]byte(line))), 0o600))
	if _, err := Open(t.Context(), Config{Record: path}); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("got %v", err)
	}
}

// Otherwise the next start could take the disk's empty mount point for a new disk.
func TestDiskThatCannotBeRecorded_IsNotUsed(t *testing.T) {
	m := newMachine(t, 2, 0)
	m.record = filepath.Join(t.TempDir(), "missing", "DISKS")
	s := m.open()
	if err := s.Change(m.paths[0], fs.DiskDrain); err == nil {
		t.Error("a drain has begun that the next start would forget")
	}
	for _, d := range s.Disks(t.Context()) {
		if d.State != fs.DiskFailed || d.Draining {
			t.Errorf("got %+v", d)
		}
	}
}
