package disks

import (
	"errors"
	"testing"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
)

// mixedMachine has a small fast disk and a large slow one.
func mixedMachine(t *testing.T) (m *machine, fast, slow *testDisk) {
	m = newMachine(t, 2, 1<<20)
	m.plug("/mnt/1", 10_000)
	fast, slow = m.disk("/mnt/1"), m.disk("/mnt/2")
	fast.class, slow.class = fs.ClassSSD, fs.ClassHDD
	return m, fast, slow
}

func stageThousandBytes(t *testing.T, s *Set, n uint64) *fs.BlobInfo {
	b := blob.New(blobtest.ID(3, n), make([]byte, 1000))
	b.Class = fs.ClassSSD
	must.Get(s.Stage(t.Context(), blobtest.Tx(3, n), b))
	must.Succeed(t, s.Commit(t.Context(), []fs.BlobID{b.ID}))
	return new(b.Info(nil))
}

func TestFullClass_FailsNoWriteAndGetsItsDataLater(t *testing.T) {
	m, fast, slow := mixedMachine(t)
	s := m.open()
	var all []*fs.BlobInfo
	for n := range uint64(12) {
		all = append(all, stageThousandBytes(t, s, n+1))
	}
	if f, s := len(mustList(t, fast)), len(mustList(t, slow)); f != 10 || s != 2 {
		t.Fatalf("the fast disk has %d blobs, and the slow one %d", f, s)
	}
	if classes := s.Classes(t.Context()); !classes[0].IsFull() || classes[1].IsTight() {
		t.Errorf("%+v", classes)
	}
	if moved, err := s.Place(t.Context(), all[11], fs.ClassSSD); moved || !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("a move to the full class: %v, %v", moved, err)
	}
	for _, old := range all[:3] {
		must.Get(s.Place(t.Context(), old, fs.ClassHDD))
	}
	for _, want := range []bool{true, false} {
		if moved, err := s.Place(t.Context(), all[11], fs.ClassSSD); moved != want || err != nil {
			t.Errorf("moved: %v, %v; want %v", moved, err, want)
		}
	}
	if f, s := len(mustList(t, fast)), len(mustList(t, slow)); f != 8 || s != 4 || m.moved.Load() != 0 {
		t.Errorf("the fast disk has %d blobs, and the slow one %d; %d passes were requested", f, s, m.moved.Load())
	}
}

func TestCopy_StaysIfItsClassIsMissingOrBeingDrained(t *testing.T) {
	m, _, slow := mixedMachine(t)
	s := m.open()
	must.Succeed(t, s.Change("/mnt/1", fs.DiskDrain))
	info := stageThousandBytes(t, s, 1)
	for _, class := range []string{fs.ClassSSD, "tape"} {
		if moved, err := s.Place(t.Context(), info, class); moved || !errors.Is(err, fs.ErrNoSpace) || len(mustList(t, slow)) != 1 {
			t.Errorf("%s: %v, %v", class, moved, err)
		}
	}
}
