package writeback

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func TestUnprivilegedChangeOfDirtyData_ClearsTheSetuidBit(t *testing.T) {
	unprivileged := func(r *rig, n *Inode, p []byte) { must.Get(n.Write(r.t.Context(), p, 0, false, SetID)) }
	truncate := func(r *rig, n *Inode, size uint64) {
		r.setattr(r.t.Context(), n, fs.Setattr{Set: fs.SetSize, Size: size, KillPriv: true})
	}
	for name, change := range map[string]func(*rig, *Inode){
		"a write after a pending chmod": func(r *rig, n *Inode) {
			r.chmod(n, 0o4755)
			unprivileged(r, n, []byte("x"))
		},
		"a truncation of all data after a pending chmod": func(r *rig, n *Inode) {
			r.chmod(n, 0o4755)
			truncate(r, n, 0)
		},
		"a write that root cuts off": func(r *rig, n *Inode) {
			unprivileged(r, n, []byte("x"))
			r.setattr(r.t.Context(), n, fs.Setattr{Set: fs.SetSize})
		},
		"a truncation of some data": func(r *rig, n *Inode) { truncate(r, n, 1) },
		"a write whose first blob is lost": func(r *rig, n *Inode) {
			r.cfg.BlobSize = len(blobData) - 1
			r.failOnce("flush.prepare.before", errFinal)
			unprivileged(r, n, blobData)
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.chmod(n, 0o4755)
			must.Succeed(t, r.Sync(t.Context()))
			r.write(n, []byte("of root"), 0)
			change(r, n)
			must.Get(n.Drain(t.Context()))
			if must.Succeed(t, r.Commit(t.Context())); r.committed("f").Mode != 0o755 {
				t.Errorf("the mode is %o", r.committed("f").Mode)
			}
		})
	}
}

func TestTruncationOfDirtyData_HidesCapabilitiesUntilItIsCommitted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.store(n, []byte("stores remove nothing"))
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetSize, Size: 1})
		r.delayOnce("flush.decide.before", nil)
		if r.startAll(); !r.HasLostCapabilities(n.ino) {
			t.Error("the file shows its capabilities")
		}
		must.Succeed(t, n.Flush(t.Context()))
	})
}

// Other mounts would not see the change at their next call.
func TestSetattrWithoutTheExclusiveLease_IsCommittedAtOnce(t *testing.T) {
	for name, s := range map[string]fs.Setattr{"truncation": {Set: fs.SetSize, Size: 1}, "utimes": {Set: fs.SetMtime}} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			r.releaseLease(n)
			must.Get(n.Refresh(t.Context())) // brings a shared lease
			must.Get((&write{n: n, yielded: true}).writeLocked(t.Context(), []byte("stores"), 0))
			s.Ino = n.ino
			if _, done, err := n.setattrInMemory(t.Context(), s, false); done {
				t.Errorf("the change waits in memory: %v", err)
			}
		})
	}
}

func TestTruncationOfDirtyData_AlsoCutsTheDataInFlight(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, blobData, 0)
		r.delayOnce("flush.prepare.before", nil)
		r.startAll()
		r.write(n, []byte("dirty"), 0)
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetSize, Size: 1})
		if must.Succeed(t, r.Sync(t.Context())); r.committed("f").Size != 1 {
			t.Errorf("the size is %d", r.committed("f").Size)
		}
	})
}

func TestChangeOfAnACL_WaitsForDataWhoseCommitSetsTheMode(t *testing.T) {
	for name, before := range map[string]func(*rig, *Inode){
		"in flight":                   func(r *rig, _ *Inode) { r.startAll() },
		"before a pending setuid bit": func(r *rig, n *Inode) { r.chmod(n, 0o4755) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			must.Get(n.Write(t.Context(), blobData, 0, false, SetID))
			r.delayOnce("flush.prepare.before", nil)
			before(r, n)
			if _, done, err := n.changeACLInJournal(t.Context(), &fs.Removexattr{Ino: n.ino, Name: fs.XattrACLAccess}); done {
				t.Errorf("the change is decided before the flush: %v", err)
			}
			must.Succeed(t, n.Flush(t.Context()))
		})
	}
}

// The file may have an ACL, which a chmod changes, too.
func TestChmodOfAFileWithExtendedAttributes_DoesNotWaitForItsData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		must.Get(r.Do(t.Context(), &fs.Setxattr{Ino: n.ino, Name: "user.a", Value: []byte("x"), Time: 1}))
		r.write(n, []byte("x"), 0)
		if r.chmod(n, 0o600); n.IsUnflushed() {
			t.Error("the chmod is pending")
		}
	})
}

func TestTruncationOfUnflushedData_SetsTheSizeAndTheMtime(t *testing.T) {
	write := func(r *rig, n *Inode) { r.write(n, []byte("12345"), 0) }
	for name, c := range map[string]struct {
		before func(*rig, *Inode)
		s      fs.Setattr
	}{
		"within dirty data":     {write, fs.Setattr{Size: 3}},
		"behind dirty data":     {write, fs.Setattr{Size: 8}},
		"together with a chmod": {write, fs.Setattr{Size: 3, Set: fs.SetMode, Mode: 0o600}},
		"within committed data": {func(r *rig, n *Inode) {
			r.writeSynced(n, blobData, 0)
			write(r, n)
		}, fs.Setattr{Size: 3}},
		"of all data, with some in flight": {func(r *rig, n *Inode) {
			write(r, n)
			r.packUnstarted(n)
			write(r, n)
		}, fs.Setattr{}},
		"of all data, after a utimes": {func(r *rig, n *Inode) {
			write(r, n)
			r.setattr(r.t.Context(), n, fs.Setattr{Set: fs.SetMtime, Mtime: 5})
		}, fs.Setattr{}},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			c.before(r, n)
			time.Sleep(time.Second)
			c.s.Set |= fs.SetSize
			now := fs.TimeOf(time.Now())
			r.setattr(t.Context(), n, c.s)
			shown := n.Attr()
			if must.Succeed(t, r.CommitJournal(t.Context(), n.ino)); r.committed("f").Size > 0 && n.IsUnflushed() {
				t.Error("a crash would leave the truncation without the earlier data")
			}
			must.Succeed(t, r.Sync(t.Context()))
			if a := r.committed("f"); a.Size != c.s.Size || shown.Size != a.Size || a.Mtime != now {
				t.Errorf("%+v was shown, and %+v is committed", shown, a)
			}
		})
	}
}

func TestUnprivilegedTruncationOfAllDirtyData_ClearsTheCommittedSetuidBit(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.chmod(n, 0o4755)
		r.write(n, []byte("of root"), 0)
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetSize, KillPriv: true})
		if must.Succeed(t, r.Sync(t.Context())); r.committed("f").Mode != 0o755 {
			t.Errorf("the mode is %o", r.committed("f").Mode)
		}
	})
}

func TestWriteOfRoot_KeepsASetuidBitThatWasSetAfterOtherWrites(t *testing.T) {
	for name, clean := range map[string]func(*rig, *Inode){
		"flushed": func(r *rig, n *Inode) { must.Succeed(r.t, n.Flush(r.t.Context())) },
		"cut off": func(r *rig, n *Inode) { r.setattr(r.t.Context(), n, fs.Setattr{Set: fs.SetSize}) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			if must.Get(n.Write(t.Context(), []byte("x"), 0, false, SetID|Capabilities)); !r.HasLostCapabilities(n.ino) {
				t.Error("the file shows its capabilities")
			}
			clean(r, n)
			r.chmod(n, 0o4755)
			if r.writeSynced(n, []byte("of root"), 0); r.committed("f").Mode != 0o4755 {
				t.Errorf("the mode is %o", r.committed("f").Mode)
			}
		})
	}
}

func TestChangeOfAnACL_TakesThePendingModeOfItsUserAndLeavesTheTimes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetMode | fs.SetMtime, Mode: 0o600, Mtime: 5})
		op := &fs.Setattr{Ino: n.ino, Set: fs.SetMode, Mode: 0o640, Time: fs.TimeOf(time.Now()) + 1} // as an ACL does
		if _, done, _ := n.changeACLInJournal(session.WithActor(t.Context(), fs.Actor{Known: true, UID: 7}), op); done {
			t.Fatal("the chmod is in the journal under another user")
		}
		must.Get(r.ChangeACL(t.Context(), n.ino, op))
		must.Succeed(t, r.Sync(t.Context()))
		if a := r.committed("f"); a.Mode != 0o640 || a.Mtime != 5 || a.Ctime != op.Time {
			t.Errorf("%+v is committed", a)
		}
	})
}

func TestFlushOfOlderData_DoesNotSetTheCtimeBack(t *testing.T) {
	rename := func(from, to string, now fs.Time) *fs.Rename { op := renameOp(from, to); op.Time = now; return op }
	for name, ops := range map[string]func(n fs.Ino, now fs.Time) []fs.Op{
		"a name is replaced": func(_ fs.Ino, now fs.Time) []fs.Op { return []fs.Op{rename("other", "f", now)} },
		"it is moved aside": func(_ fs.Ino, now fs.Time) []fs.Op {
			return []fs.Op{rename("f", "aside", now), rename("other", "new", now)}
		},
		"it is linked after a creation": func(n fs.Ino, now fs.Time) []fs.Op {
			return []fs.Op{&fs.Create{Ino: n + 100, Parent: fs.RootIno, Name: "new", Type: fs.TypeRegular, Time: now},
				&fs.Link{Ino: n, Parent: fs.RootIno, Name: "third", Time: now}}
		},
	} {
		for _, atLeader := range []bool{false, true} {
			runRig(t, name, func(t *testing.T, r *rig) {
				_, n := r.createSynced("other"), r.createSynced("f")
				must.Get(r.Do(t.Context(), &fs.Link{Ino: n.ino, Parent: fs.RootIno, Name: "second", Time: 1}))
				r.write(n, []byte("x"), 0)
				time.Sleep(time.Second)
				now := fs.TimeOf(time.Now())
				r.cfg.WriteThrough = atLeader
				must.Get(r.Do(t.Context(), ops(n.ino, now)...))
				if must.Succeed(t, r.Sync(t.Context())); r.committed("second").Ctime != now {
					t.Errorf("at the leader: %t; the ctime is %d, want %d", atLeader, r.committed("second").Ctime, now)
				}
			})
		}
	}
}

func TestPendingChown_KeepsTheModeThatTheJournalHasSet(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, []byte("x"), 0)
		must.Get(r.Do(t.Context(), &fs.Setattr{Ino: n.ino, Set: fs.SetMode, Mode: 0o600}))
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetUID, UID: 7})
		if must.Succeed(t, r.Sync(t.Context())); r.committed("f").Mode != 0o600 {
			t.Errorf("the mode is %o", r.committed("f").Mode)
		}
	})
}
