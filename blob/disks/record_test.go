package disks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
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
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 2, 0)
		m.record = filepath.Join(t.TempDir(), "missing", "DISKS")
		s := m.open()
		if err := s.Change(m.paths[0], fs.DiskDrain); err == nil {
			t.Error("a drain has begun that the next start would forget")
		}
		time.Sleep(time.Minute) // the disks are tried again
		for _, d := range s.Disks(t.Context()) {
			if d.State != fs.DiskFailed || d.Draining {
				t.Errorf("got %+v", d)
			}
		}
	})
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

func TestRecord_KeepsEachUsedDiskWithItsOwnStateAcrossARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 3, 0)
		m.paths = append(m.paths, "/mnt/never")
		s := m.open()
		if _, err := s.Get(t.Context(), new(oneBlob().Info(nil)), 0, 1); errors.As(err, new(*blob.DiskFailedError)) {
			t.Errorf("a blob is said to be on a disk that was never used: %v", err)
		}
		m.pull("/mnt/1")
		synctest.Wait()
		m.slow = make(chan struct{})
		m.disk("/mnt/3").failed <- errors.New("killed")
		expectState(t, s, "/mnt/3", fs.DiskOpening)
		must.Succeed(t, s.Change("/mnt/2", fs.DiskDrain))
		want := []listedDisk{{Path: "/mnt/1"}, {Path: "/mnt/2", Draining: true}, {Path: "/mnt/3"}}
		if got := must.Get(readRecord(m.record)); !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		close(m.slow)
		must.Succeed(t, s.Close())
		s = m.open()
		for _, d := range want {
			if got := stateOf(t, s, d.Path); got.Draining != d.Draining {
				t.Errorf("after a restart: %+v", got)
			}
		}
	})
}
