package writeback

import (
	"testing"

	"dfs/fs"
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
