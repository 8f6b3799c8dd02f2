package vfs

import (
	"errors"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// In these tests a directory gets a storage policy. From then on, the cluster refuses a hard link between
// a file outside that directory and a name inside it.

// borderScene is a mount that holds the leases of /outside/f and /p/inside.
type borderScene struct {
	*mount
	w                     *world
	outside, file, inside fs.Ino
}

func newBorderScene(t *testing.T) *borderScene {
	w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
	m := w.leased(t, Config{})
	s := &borderScene{mount: m, w: w, outside: m.mkdir(fs.RootIno, "outside"), inside: m.mkdir(m.mkdir(fs.RootIno, "p"), "inside")}
	_, h, err := m.Create(ctxT(t), Caller{}, s.outside, "f", 0o644, rw)
	if err != nil {
		t.Fatal(err)
	}
	h.Release()
	s.file = h.Ino()
	if err := m.Sync(ctxT(t)); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *borderScene) link() error {
	_, err := s.Link(ctxT(s.t), s.file, s.inside, "g")
	return err
}

func TestNewPolicy_KeepsAHardLinkThatWasMadeBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBorderScene(t)
		if err := s.link(); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.w.meta.SetPolicy("/p", fs.Policy{Replicas: 1}), s.Sync(ctxT(t))); err != nil {
			t.Error(err)
		}
		if _, err := s.w.mount(t, Config{}).Lookup(ctxT(t), s.inside, "g"); err != nil {
			t.Error(err)
		}
	})
}

// The quota scan revokes no lease. So a mount may have records from before it for ever.
func TestNewPolicy_RefusesAHardLinkAtOnceDespiteOldRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBorderScene(t)
		scan, err := s.w.meta.BeginPolicy("/p", fs.Policy{Replicas: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, ino := range []fs.Ino{s.file, s.inside} {
			if _, err := s.Setattr(ctxT(t), ino, fs.Setattr{Set: fs.SetMode, Mode: 0o700}); err != nil {
				t.Fatal(err)
			}
		}
		if err := scan(); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, waitMax, "the mount has heard of the policy", s.Limited)
		if err := s.link(); !errors.Is(err, fs.ErrCrossDevice) {
			t.Errorf("link: %v, want ErrCrossDevice", err)
		}
		if err := s.Sync(ctxT(t)); err != nil {
			t.Error(err)
		}
	})
}
