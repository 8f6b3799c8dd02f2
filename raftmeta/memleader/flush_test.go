package memleader

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// keepCreating makes p a slow mount: it takes two seconds to release a lease, and has a new file by then.
// It counts its exclusive leases, under which a real mount would have uncommitted work.
func (p *peer) keepCreating(leases *atomic.Int32) {
	p.sleep()
	st := p.wake()
	create := func() error {
		ino := p.newIno()
		_, err := p.Commit(p.t.Context(), p.tx(&fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular}))
		if err == nil {
			call := &fs.LeaseCall{Want: fs.LeaseExclusive}
			if _, err = p.Getattr(p.wanting(call), ino); len(call.Got) > 0 && call.Got[0].Mode == fs.LeaseExclusive {
				leases.Add(1)
			}
		}
		return err
	}
	if err := create(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		for event, err := st.Recv(); err == nil; event, err = st.Recv() {
			for _, r := range event.Revocations {
				if retry.Sleep(p.t.Context(), 2*time.Second) != nil || create() != nil {
					return
				}
				if leases.Add(-1); st.Send(fs.Keepalive{Releases: []fs.LeaseRelease{{Ino: r.Ino, Seq: r.Seq}}}) != nil {
					return
				}
			}
		}
	}()
}

func TestFlushOfMounts_OutlastsTheAttemptsOfItsRequest(t *testing.T) {
	for name, prepare := range map[string]func(*scene) (attempt func(context.Context) error){
		"clone": func(s *scene) func(context.Context) error {
			stage := s.other.newIno()
			s.other.must(&fs.Create{Near: s.dir, Ino: stage, Type: fs.TypeDir, Pin: true, Time: 1})
			tx := s.other.tx(&fs.HoldSnapshot{Ino: stage, Time: 2})
			return func(ctx context.Context) error {
				result, err := s.other.Commit(ctx, tx)
				if err != nil {
					return err
				}
				return fs.FromCode(result.Err)
			}
		},
		"mirror": func(s *scene) func(context.Context) error {
			return func(ctx context.Context) error {
				return s.SetMirror(ctx, fs.Mirror{Version: 1, Role: fs.MirrorRewinding, Writer: fs.MirrorWriterPrefix + "1"})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				attempt, err, attempts := prepare(s), fs.ErrStillFlushing, 0
				var leases atomic.Int32
				for name == "mirror" && leases.Load() < 3 { // it gets no new leases, so these make the flush long
					s.laptop.lease(s.laptop.create(fmt.Sprint("old", leases.Add(1))), fs.LeaseExclusive)
				}
				s.laptop.keepCreating(&leases)
				for ; errors.Is(err, fs.ErrStillFlushing) && attempts < 20; attempts++ {
					ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
					err = attempt(ctx)
					cancel()
				}
				if err != nil || attempts == 1 {
					t.Errorf("after %d attempts: %v", attempts, err)
				}
				if n := leases.Load(); name == "mirror" && n != 0 {
					t.Errorf("the mount is read-only, and still has work on %d files", n)
				}
				time.Sleep(time.Second)
				writer := s.newPeer(fs.MirrorWriterPrefix+"1", false)
				defer writer.sleep()
				writer.lease(s.file, fs.LeaseExclusive) // the pause is over
			})
		})
	}
}

func TestCall_WaitsForTheBufferedWorkThatItDependsOn(t *testing.T) {
	const root, top, sub, file, empty = 0, 1, 2, 3, 4
	type tree [5]fs.Ino
	for name, c := range map[string]struct {
		buffered int
		call     func(*scene, tree) error
	}{
		"a quota on a tree":             {file, func(s *scene, _ tree) error { return s.beginQuota("/top") }},
		"a quota on an empty directory": {empty, func(s *scene, _ tree) error { return s.beginQuota("/dir") }},
		"a session in a subtree": {root, func(s *scene, _ tree) error {
			return errOf(s.Mount(nil).OpenSession(s.t.Context(), fs.Mount{Subtree: "/top"}))
		}},
		"the changes since a snapshot": {file, func(s *scene, _ tree) error {
			_, _, err := s.present().SnapshotDiff(s.t.Context(), "s", "", fs.DiffPosition{})
			return err
		}},
		"a listing of the trash": {top, func(s *scene, inos tree) error {
			return errOf(s.other.Readdir(s.t.Context(), inos[top].In(fs.Trash), 0, 10))
		}},
		"the removal of a tree": {sub, func(s *scene, _ tree) error {
			return s.other.try(s.t.Context(), &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{UID: 7}, Time: 2})
		}},
		"the end of the session by an operator": {file, func(s *scene, _ tree) error {
			return s.present().EndSession(s.t.Context(), s.laptop.s)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				inos := tree{root: fs.RootIno, top: s.other.add(fs.RootIno, "top", fs.TypeDir), empty: s.dir}
				inos[sub] = s.other.add(inos[top], "sub", fs.TypeDir)
				inos[file] = s.other.add(inos[sub], "f", fs.TypeRegular)
				s.other.must(&fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode, Mode: 0o777, Time: 2})
				s.startTrash()
				must.Succeed(t, s.CreateSnapshot(t.Context(), "s", 1))
				s.laptop.lease(inos[c.buffered], fs.LeaseExclusive)
				s.wantWaitFor(s.laptop, func() error { return c.call(s, inos) })
			})
		})
	}
}

func TestWriters_StayPausedUntilTheCommandIsApplied(t *testing.T) {
	for name, run := range map[string]func(s *scene, log *hookedLog, check func(proposal)) error{
		"snapshot": func(s *scene, log *hookedLog, check func(proposal)) error {
			ctx, cancel := context.WithCancel(s.t.Context())
			defer cancel()
			beforeNext[*command.MakeSnapshot](s, log, func(p proposal) { cancel(); check(p) })
			return s.CreateSnapshot(ctx, "s", 1)
		},
		"clone": func(s *scene, log *hookedLog, check func(proposal)) error {
			stage := s.other.newIno()
			s.other.must(&fs.Create{Near: s.dir, Ino: stage, Type: fs.TypeDir, Pin: true, Time: 1})
			beforeNext[*command.Tx](s, log, check)
			return s.other.try(s.t.Context(), &fs.HoldSnapshot{Ino: stage, Time: 2})
		},
		"mirror": func(s *scene, log *hookedLog, check func(proposal)) error {
			beforeNext[*command.SetMirror](s, log, check)
			mirror := fs.Mirror{Version: 1, Role: fs.MirrorRewinding, Writer: fs.MirrorWriterPrefix + "1"}
			return s.SetMirror(s.t.Context(), mirror)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				must.Succeed(t, run(s, s.hook(), func(p proposal) {
					if p.ctx.Err() != nil || s.laptop.isGranted(s.file, fs.LeaseExclusive) {
						t.Errorf("a mount may buffer changes, or the leader has stopped waiting: %v", p.ctx.Err())
					}
				}))
			})
		})
	}
}

func TestSnapshot_WithATakenNameSucceedsOnlyAsARepetition(t *testing.T) {
	c := newCluster(t)
	must.Succeed(t, c.CreateSnapshot(t.Context(), "s", 1), c.CreateSnapshot(t.Context(), "s", 1))
	must.Succeed(t, c.CreateSnapshot(t.Context(), "another", 2))
	if err := c.CreateSnapshot(t.Context(), "s", 2); !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v", err)
	}
}

func TestFlush_GetsMoreTimeWhileStorageNodesAreMissing(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.hook().nodes.Store(&fs.Event{MinReplicas: 2, Nodes: []fs.NodeInfo{{ID: "n1", State: fs.NodeAlive}}})
		st := s.laptop.takeStream()
		s.laptop.lease(s.file, fs.LeaseExclusive)
		s.blocked(func() error { return errOf(s.other.Getattr(t.Context(), s.file)) })
		for flushed := range uint64(60) {
			time.Sleep(3 * time.Second)
			must.Succeed(t, st.Send(fs.Keepalive{Seq: 3, Flushed: flushed + 1}))
		}
		s.want(s.laptop, "present")
	})
}

func TestRemovedTree_LosesAFileOnlyWhileNoMountCachesIt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log, ino := s.hook(), s.other.add(s.dir, "f", fs.TypeRegular)
		s.laptop.lease(ino, fs.LeaseShared)
		beforeNext[*command.PruneTree](s, log, func(proposal) {
			if s.other.isGranted(ino, fs.LeaseShared) {
				t.Error("a lease is granted during the removal")
			}
		})
		s.other.must(&fs.RemoveTree{Parent: fs.RootIno, Name: "dir", By: fs.Remover{Root: true}, Time: 2})
		time.Sleep(time.Second)
		if a, err := s.other.Getattr(t.Context(), ino); err != nil || a.Nlink != 1 {
			t.Errorf("under the lease: %+v, %v", a, err)
		}
		s.release(s.laptop)
		time.Sleep(time.Second)
	})
}

func TestListingOfTheTrash_WaitsForTheLastWritesOfItsFiles(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.startTrash()
		ino := s.laptop.add(s.dir, "f", fs.TypeRegular)
		s.laptop.lease(ino, fs.LeaseExclusive)
		s.laptop.must(&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}, Time: 2},
			&fs.Unlink{Parent: s.dir, Name: "f", Time: 2})
		must.Succeed(t, s.Reap())
		s.wantWaitFor(s.laptop, func() error { return errOf(s.other.Readdir(t.Context(), s.dir.In(fs.Trash), 0, 10)) })
	})
}

func TestCall_FailsIfTheMountsCannotBeFlushed(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		stage := s.other.newIno()
		s.other.must(&fs.Create{Near: s.dir, Ino: stage, Type: fs.TypeDir, Pin: true, Time: 1})
		must.Succeed(t, s.CreateSnapshot(t.Context(), "s", 1))
		s.laptop.lease(s.file, fs.LeaseExclusive)
		l := s.present()
		for name, call := range map[string]func(context.Context) error{
			"clone": func(ctx context.Context) error { return s.other.try(ctx, &fs.HoldSnapshot{Ino: stage, Time: 2}) },
			"mirror": func(ctx context.Context) error {
				return l.SetMirror(ctx, fs.Mirror{Version: 1, Role: fs.MirrorRewinding, Writer: fs.MirrorWriterPrefix + "1"})
			},
			"snapshot": func(ctx context.Context) error { return l.CreateSnapshot(ctx, "new", 2) },
			"diff": func(ctx context.Context) error {
				_, _, err := l.SnapshotDiff(ctx, "s", "", fs.DiffPosition{})
				return err
			},
			"quota": func(ctx context.Context) error {
				return l.SetQuota(ctx, fs.QuotaOf{Path: "/"}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1}})
			},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
			if call(ctx) == nil {
				t.Errorf("%s has succeeded without the buffered work", name)
			}
			cancel()
		}
	})
}

func TestQuota_WaitsForBufferedWorkOnEachPartOfItsPath(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		s.laptop.lease(s.dir, fs.LeaseExclusive)
		done := s.blocked(func() error { return s.beginQuota("/dir/new") })
		s.laptop.add(s.dir, "new", fs.TypeDir)
		s.release(s.laptop)
		must.Succeed(t, s.result(done))
		if err := s.beginQuota("/missing"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a missing directory: %v", err)
		}
	})
}

func TestRemoveTree_IsRefusedIfBufferedWorkForbidsIt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		sub := s.other.add(s.other.add(fs.RootIno, "top", fs.TypeDir), "sub", fs.TypeDir)
		s.other.add(sub, "f", fs.TypeRegular)
		s.other.must(&fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode, Mode: 0o777, Time: 2})
		s.laptop.lease(sub, fs.LeaseExclusive)
		done := s.blocked(func() error {
			return s.other.try(t.Context(), &fs.RemoveTree{Parent: fs.RootIno, Name: "top", By: fs.Remover{UID: 7}, Time: 2})
		})
		s.laptop.must(&fs.Setattr{Ino: sub, Set: fs.SetMode, Mode: 0o755, Time: 2})
		s.release(s.laptop)
		if err := s.result(done); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("got %v", err)
		}
	})
}
