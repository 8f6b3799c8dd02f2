package disks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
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

func TestRecord_KeepsItsFormatAndIsReplacedAtomically(t *testing.T) {
	const want = `{"Version":1,"Disks":[{"Path":"/mnt/1","Draining":true},{"Path":"/mnt/2","Draining":false}]}` + "\ne7941e50\n"
	m := newMachine(t, 2, 0)
	s := m.open()
	must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain), os.Mkdir(m.record+".tmp", 0o700))
	if err := s.Change(m.paths[0], fs.DiskUndrain); err == nil {
		t.Error("the record is changed without a temporary file")
	}
	if got := must.Get(os.ReadFile(m.record)); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Otherwise the node could create a store on the empty mount point of a disk that it has used.
func TestRecordThatCannotBeRead_StopsTheStart(t *testing.T) {
	if _, err := Open(t.Context(), Config{Record: t.TempDir()}); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("got %v", err)
	}
}
