package disks

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

// foreignDisk has the blobs of another cluster.
type foreignDisk struct{ *testDisk }

func (foreignDisk) SetCluster(string) error { return fs.ErrWrongCluster }

func TestHomeDisk_PassesItsFailuresOnToTheNode(t *testing.T) {
	m := newMachine(t, 1, 0)
	home := foreignDisk{m.disk(m.paths[0])}
	s := must.Get(Open(t.Context(), Config{Home: home, HomePath: m.paths[0], Record: m.record}))
	defer func() { must.Succeed(t, s.Close()) }()
	if err := s.SetCluster("ours"); !errors.Is(err, fs.ErrWrongCluster) {
		t.Errorf("a disk of another cluster: %v", err)
	}
	home.failed <- fs.ErrCorrupt
	if err := <-s.Failed(); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}
