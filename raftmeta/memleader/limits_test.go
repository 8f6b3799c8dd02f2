package memleader

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestTransactionBeyondTheScope_RevokesNoLease(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		open := func(who fs.Mount) *client {
			m := s.Mount(nil)
			return &client{Mount: m, t: t, s: must.Get(m.OpenSession(t.Context(), who))}
		}
		bound, reader := open(fs.Mount{Subtree: "/dir"}), open(fs.Mount{ReadOnly: true})
		s.laptop.lease(s.file, fs.LeaseShared)
		chmod := func(ino fs.Ino) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: 0o700, Time: 2} }
		for _, op := range []fs.Op{chmod(s.file), &fs.Unlink{Parent: fs.RootIno, Name: "file", Time: 2}} {
			if r := must.Get(bound.Commit(t.Context(), bound.tx(chmod(s.dir), op))); r.Err != fs.CodeAccess || r.Failed != 1 {
				t.Errorf("%T outside the subtree: %+v", op, r)
			}
			if _, err := reader.Commit(t.Context(), reader.tx(op)); !errors.Is(err, fs.ErrReadOnly) {
				t.Errorf("%T of a read-only session: %v", op, err)
			}
		}
		if held, recalls, _ := s.present().Probe().Leases().Counts(s.laptop.s.ID); held != 1 || recalls != 0 {
			t.Errorf("%d leases are left, and %d are revoked", held, recalls)
		}
	})
}

func TestMachineWithTooManySessions_GetsMoreOnlyInPlaceOfThoseThatAreAway(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		open := func(host string) error {
			_, err := s.Mount(nil).OpenSession(t.Context(), fs.Mount{Host: host})
			return err
		}
		s.laptop.sleep()
		time.Sleep(absence)
		for range 2048 - 2 {
			must.Succeed(t, open("h"))
		}
		must.Succeed(t, open("another"))
		s.want(s.laptop, "away")
		must.Succeed(t, open("h"))
		s.want(s.laptop, "ended")
		if err := open("h"); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("one more session: %v", err)
		}
	})
}

// The leader checks the tree before the transaction, so it would miss what other operations change.
func TestRemoveTree_SharesItsTransactionWithNoOtherChange(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		c := newClient(t, s.Cluster, nil)
		remove := &fs.RemoveTree{Parent: fs.RootIno, Name: "dir", By: fs.Remover{Root: true}, Time: 2}
		chmod := &fs.Setattr{Ino: s.dir, Set: fs.SetMode, Time: 2}
		for _, ops := range [][]fs.Op{{chmod, remove}, {remove, chmod}} {
			if r := must.Get(c.Commit(t.Context(), c.tx(ops...))); r.Err != fs.CodeInvalid {
				t.Errorf("%T first: %+v", ops[0], r)
			}
		}
		c.must(remove)
	})
}
