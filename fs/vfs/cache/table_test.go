package cache

import (
	"testing"
	"time"

	"dfs/fs"
)

func isSignalled(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestSharedLease_AllowsNoChange(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD)
	s.hold(fs.LeaseShared, inoF)
	s.lookUp(inoD, "f")
	if s.Holds(inoF, fs.LeaseExclusive) || s.AllExclusive(inoD, inoF) || s.IsAlone(inoF) {
		t.Error("the lease counts as exclusive")
	}
	if !s.IsUnreleased(inoF) || s.IsUnreleased(inoG) {
		t.Error("the wrong lease is unreleased")
	}
	if change, obstacle, _ := s.BeginChange([]fs.Ino{inoD, inoF}, nil); change != nil || obstacle != inoF {
		t.Error("a change begins")
	}
	for _, op := range []fs.Op{chmod(inoF), unlinkF()} {
		if _, obstacle := s.tryJournal(op); obstacle == nil || obstacle.Lease != inoF {
			t.Errorf("%+v meets the obstacle %+v", op, obstacle)
		}
	}
}

func TestChange_KeepsAllItsLeasesUntilItEnds(t *testing.T) {
	for _, ino := range []fs.Ino{inoD, inoF} {
		s := newScene(t)
		s.hold(fs.LeaseExclusive, inoD, inoF)
		change, _, _ := s.BeginChange([]fs.Ino{inoD}, []fs.Ino{inoF})
		_, wanted := s.IsUnused(ino)
		if s.recall(ino, fs.LeaseNone); !isSignalled(wanted) || s.IsBecomingShared(ino) {
			t.Errorf("inode %d: the change does not learn that the lease ends", ino)
		}
		if second, _, retry := s.BeginChange([]fs.Ino{ino}, nil); second != nil || retry == nil {
			t.Errorf("inode %d: a second change does not wait", ino)
		}
		unused, retry := s.IsUnused(ino)
		if s.EndChange(change); unused || !isSignalled(retry) {
			t.Errorf("inode %d: the release does not wait for the end of the change", ino)
		}
	}
}

func TestExtendedRevocation_LeavesOtherLeasesInUse(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	s.recall(inoF, fs.LeaseNone)
	s.clock = time.Second
	s.keepalive(2)
	s.HandleEvent(&fs.Event{Term: 1, Extended: true})
	if s.clock = sessionTimeout; !s.Valid() {
		t.Error("the leases have expired")
	}
}
