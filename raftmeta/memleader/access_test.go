package memleader

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

var squashed = fs.Scope{Squash: fs.Squash{All: true, UID: 7, GID: 7}}

// scopedPeer opens a session with a certificate that has a scope.
func (s *scene) scopedPeer(scope fs.Scope) *peer {
	m := s.Mount(nil)
	ctx := fs.WithCaller(s.t.Context(), fs.Caller{Owner: fs.Owner{Name: "scoped", Role: "mount", Scope: scope}})
	p := &peer{client: &client{Mount: m, t: s.t, s: must.Get(m.OpenSession(ctx, fs.Mount{Path: "/mnt"}))}, courteous: true}
	p.wake()
	return p
}

func TestSession_IsUsableOnlyWithItsCertificateEpochAndCluster(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p, stranger := s.laptop, fs.Owner{Name: "stranger", Role: "mount"}
		ctx := fs.WithCaller(t.Context(), fs.Caller{Owner: stranger, Session: p.s.ID, Epoch: p.s.Epoch})
		for name, err := range map[string]error{
			"abort":               errOf(p.Abort(ctx, p.s.Epoch, fs.TxID{Session: p.s.ID, Seq: 9})),
			"inode numbers":       errOf(p.AllocInos(ctx, p.s, 1)),
			"read":                errOf(p.Getattr(ctx, s.file)),
			"reply to lock check": errOf(p.Lock(ctx, p.s, &fs.LockCall{Action: fs.LockChecked})),
		} {
			if !errors.Is(err, fs.ErrPermission) {
				t.Errorf("%s with another certificate: %v", name, err)
			}
		}
		ctx = fs.WithCaller(t.Context(), fs.Caller{Session: p.s.ID, Epoch: p.s.Epoch + 1})
		if _, err := p.Getattr(ctx, s.file); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("another epoch: %v", err)
		}
		foreign := p.s
		foreign.Cluster = "another"
		if _, err := p.Attach(t.Context(), foreign, fs.Held{}); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("another cluster: %v", err)
		}
	})
}

func TestScopedCertificate_NeitherReadsNorPinsNorReservesWhatItMayNotOpen(t *testing.T) {
	for name, scope := range map[string]fs.Scope{"users": squashed, "subtree": {Subtree: "/own"}} {
		inScene(t, func(t *testing.T, s *scene) {
			s.other.add(fs.RootIno, "own", fs.TypeDir)
			hidden, p := s.other.add(s.dir, "hidden", fs.TypeRegular), s.scopedPeer(scope)
			noSession := fs.WithCaller(t.Context(), fs.Caller{Owner: fs.Owner{Name: "scoped", Scope: scope}})
			for call, err := range map[string]error{
				"read without a session": errOf(p.Getattr(noSession, hidden)),
				"reservation":            errOf(p.Reserve(t.Context(), p.s, fs.Addition{Ino: hidden}, fs.Return{})),
				"pin":                    errOf(p.Pin(t.Context(), p.s, s.file)),
			} {
				if !errors.Is(err, fs.ErrAccess) {
					t.Errorf("%s: %s: %v", name, call, err)
				}
			}
			p.held.Pins = []fs.Ino{s.file}
			must.Succeed(t, p.takeStream().Send(fs.Keepalive{Seq: 3, Pins: []fs.Ino{hidden}}))
			must.Get(p.Commit(p.wanting(&fs.LeaseCall{Open: []fs.Ino{s.dir}}), p.tx()))
			if pins := s.present().Probe().Pins(p.s.ID); len(pins) > 0 {
				t.Errorf("%s: the session pins %v", name, pins)
			}
		})
	}
}

func TestReadOnlySession_GetsNoExclusiveLease(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p := s.scopedPeer(fs.Scope{ReadOnly: true})
		defer p.sleep()
		if p.isGranted(s.file, fs.LeaseExclusive) {
			t.Error("the lease is granted")
		}
	})
}

func TestRemoveTree_TellsNothingAboutNamesOutsideTheSubtree(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		p := s.scopedPeer(fs.Scope{Subtree: "/dir"})
		defer p.sleep()
		for _, name := range []string{"file", "missing"} {
			err := p.try(t.Context(), &fs.RemoveTree{Parent: fs.RootIno, Name: name, By: fs.Remover{Root: true}, Time: 2})
			if !errors.Is(err, fs.ErrAccess) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// The leader cannot trust such a mount to name the files that it has changed.
func TestSquashedSession_CannotChangeAFileAndKeepItsCapabilities(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		ino, p := s.other.add(fs.RootIno, "program", fs.TypeRegular), s.scopedPeer(squashed)
		defer p.sleep()
		s.other.must(&fs.Setxattr{Ino: ino, Name: fs.CapabilityXattr, Value: []byte("cap"), Time: 2})
		p.must(&fs.Setattr{Ino: ino, Set: fs.SetSize, Size: 1, KillPriv: true, Time: 3})
		if _, err := s.other.Getxattr(t.Context(), ino, fs.CapabilityXattr); !errors.Is(err, fs.ErrNoXattr) {
			t.Errorf("got %v", err)
		}
	})
}

func TestSquashedSession_FlushesAndBuffersNothingWhileItLosesADirectory(t *testing.T) {
	for name, op := range map[string]func(s *scene, open fs.Ino) fs.Op{
		"chmod": func(_ *scene, open fs.Ino) fs.Op {
			return &fs.Setattr{Ino: open, Set: fs.SetMode, Mode: 0o700, Time: 2}
		},
		"move": func(s *scene, _ fs.Ino) fs.Op {
			return &fs.Rename{Parent: fs.RootIno, Name: "open", NewParent: s.dir, NewName: "open", Time: 2}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				log, open := s.hook(), s.other.add(fs.RootIno, "open", fs.TypeDir)
				ino, p := s.other.add(open, "f", fs.TypeRegular), s.scopedPeer(squashed)
				defer p.sleep()
				p.lease(ino, fs.LeaseExclusive)
				beforeNext[*command.Tx](s, log, func(proposal) {
					if p.isGranted(ino, fs.LeaseExclusive) {
						t.Error("the session gets the lease again")
					}
				})
				s.wantWaitFor(p, func() error { return s.other.try(t.Context(), op(s, open)) })
			})
		})
	}
}

func TestEvents_OfferOnlyWhatTheFeatureLevelHas(t *testing.T) {
	for _, level := range []uint64{state.LevelPlacement - 1, state.LevelManyLeases - 1, state.LevelDowngrades - 1,
		state.NewestLevel} {
		inSceneAt(t, level, func(t *testing.T, s *scene) {
			e := must.Get(s.laptop.takeStream().Recv())
			if e.ManyLeases != (level >= state.LevelManyLeases) || e.Downgrades != (level >= state.LevelDowngrades) ||
				e.Compacts != (level >= state.LevelPlacement) {
				t.Errorf("level %d: %+v", level, e)
			}
		})
	}
}

func TestEvents_NameAccountsOnlyToAGatewayThatSeesAllFiles(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		limit := fs.RateLimit{RateLimitOf: fs.RateLimitOf{Account: "secret"}, Calls: 100}
		s.mu.Lock()
		must.Get(s.apply(&command.SetRateLimit{RateLimit: limit}))
		s.mu.Unlock()
		for subtree, want := range map[string]int{"": 1, "/dir": 0} {
			m := s.Mount(nil)
			session := must.Get(m.OpenSession(t.Context(), fs.Mount{Path: fs.RestPath + "n1", Subtree: subtree}))
			st := must.Get(m.Attach(t.Context(), session, fs.Held{}))
			must.Succeed(t, st.Send(fs.Keepalive{Seq: 1}))
			if event := must.Get(st.Recv()); len(event.RateLimits) != want {
				t.Errorf("subtree %q: %+v", subtree, event.RateLimits)
			}
		}
	})
}

func TestSubtreeSession_NeitherReadsLinksNorDisturbsLeasesOutside(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		link, own := s.other.newIno(), s.other.add(s.dir, "own", fs.TypeRegular)
		s.other.must(&fs.Create{Parent: fs.RootIno, Name: "link", Ino: link, Type: fs.TypeSymlink, Target: "secret", Time: 1})
		p := s.scopedPeer(fs.Scope{Subtree: "/dir"})
		defer p.sleep()
		as := func(call *fs.LeaseCall) context.Context {
			return fs.WithCaller(p.wanting(call), fs.Caller{Session: p.s.ID, Epoch: p.s.Epoch})
		}
		s.laptop.lease(s.file, fs.LeaseExclusive)
		for name, err := range map[string]error{
			"readlink": errOf(p.Readlink(as(&fs.LeaseCall{}), link)),
			"getattr":  errOf(p.Getattr(as(&fs.LeaseCall{Want: fs.LeaseShared}), s.file)),
			"clone":    p.try(t.Context(), &fs.Clone{Src: s.file, Dst: own, Len: 1, Time: 2}),
		} {
			if !errors.Is(err, fs.ErrAccess) {
				t.Errorf("%s: %v", name, err)
			}
		}
		_, heard := s.laptop.listen()
		s.laptop.lease(own, fs.LeaseShared)
		time.Sleep(time.Second) // the leader delays the recall of a new lease
		done := s.blocked(func() error {
			return errOf(p.Getattr(as(&fs.LeaseCall{Want: fs.LeaseExclusive, Upgrade: []fs.Ino{s.file}}), own))
		})
		if list := heard().Revocations; len(list) != 1 || list[0].Ino != own {
			t.Errorf("revoked: %+v", list)
		}
		s.release(s.laptop)
		must.Succeed(t, s.result(done))
	})
}

func TestSession_CannotBeClosedWithAnotherCertificate(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		ctx := fs.WithCaller(t.Context(), fs.Caller{Owner: fs.Owner{Name: "stranger", Role: "mount"}})
		if err := s.laptop.CloseSession(ctx, s.laptop.s); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("got %v", err)
		}
	})
}

func TestRevokedCertificate_LosesItsSessionsBeforeTheCallReturns(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		log, p := s.hook(), s.scopedPeer(fs.Scope{})
		defer p.sleep()
		stop := withhold[*command.RevokeCertificate](log)
		if err := s.present().RevokeCertificate(t.Context(), "scoped"); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("in doubt: %v", err)
		}
		stop()
		must.Succeed(t, s.present().RevokeCertificate(t.Context(), "scoped"))
		s.want(p, "ended")
	})
}

func TestBoundSession_FlushesBeforeAnyOperationOfATransactionTakesItsFiles(t *testing.T) {
	move := func(dir fs.Ino, name string, to fs.Ino) fs.Op {
		return &fs.Rename{Parent: dir, Name: name, NewParent: to, NewName: name, Time: 2}
	}
	chmod := func(ino fs.Ino) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: 0o700, Time: 2} }
	for _, name := range []string{"out of the subtree", "into a closed directory", "chmod"} {
		inScene(t, func(t *testing.T, s *scene) {
			top := s.other.add(fs.RootIno, "top", fs.TypeDir)
			open := s.other.add(top, "open", fs.TypeDir)
			ino, unseen := s.other.add(open, "f", fs.TypeRegular), s.other.add(s.dir, "unseen", fs.TypeDir)
			s.other.add(s.dir, "second", fs.TypeDir)
			own := s.other.add(fs.RootIno, "own", fs.TypeDir)
			s.other.must(&fs.Setattr{Ino: own, Set: fs.SetUID, UID: squashed.Squash.UID, Time: 2})
			s.other.add(own, "f", fs.TypeRegular)
			scope, ops := squashed, []fs.Op{move(top, "open", s.dir), move(s.dir, "second", unseen)}
			switch name {
			case "out of the subtree":
				scope = fs.Scope{Subtree: "/top"}
			case "chmod":
				ops = []fs.Op{chmod(open), chmod(own)}
			}
			p := s.scopedPeer(scope)
			defer p.sleep()
			p.lease(ino, fs.LeaseExclusive)
			short, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if s.other.try(short, ops...) == nil {
				t.Fatalf("%s: the transaction has not waited", name)
			}
			s.release(p)
			p.lease(ino, fs.LeaseExclusive) // the attempt has left no drain behind
			s.wantWaitFor(p, func() error { return s.other.try(t.Context(), ops...) })
		})
	}
}

func TestSquashedSession_OpensAFileAfterBufferedChmodsAboveIt(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		sub := s.other.add(s.dir, "sub", fs.TypeDir)
		ino, p := s.other.add(sub, "f", fs.TypeRegular), s.scopedPeer(squashed)
		defer p.sleep()
		s.chmod(sub)
		s.laptop.lease(s.dir, fs.LeaseExclusive)
		s.other.lease(sub, fs.LeaseExclusive)
		done := s.blocked(func() error { return errOf(p.Pin(t.Context(), p.s, ino)) })
		s.laptop.must(&fs.Setattr{Ino: s.dir, Set: fs.SetMode, Mode: 0o777, Time: 3})
		s.release(s.laptop)
		time.Sleep(time.Second)
		s.other.must(&fs.Setattr{Ino: sub, Set: fs.SetMode, Mode: 0o777, Time: 3})
		s.release(s.other)
		must.Succeed(t, s.result(done))
	})
}
