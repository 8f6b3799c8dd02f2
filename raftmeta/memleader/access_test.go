package memleader

import (
	"errors"
	"testing"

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
	for _, level := range []uint64{state.LevelManyLeases - 1, state.LevelDowngrades - 1, state.NewestLevel} {
		inSceneAt(t, level, func(t *testing.T, s *scene) {
			e := must.Get(s.laptop.takeStream().Recv())
			if e.ManyLeases != (level >= state.LevelManyLeases) || e.Downgrades != (level >= state.LevelDowngrades) {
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
