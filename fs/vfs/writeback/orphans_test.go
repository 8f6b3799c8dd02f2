package writeback

import (
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func TestRemovedFile_KeepsItsDirtyDataIfAnotherMountMayOpenIt(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*rig, *Inode)
		keeps  bool
	}{
		"it is private":         {func(*rig, *Inode) {}, false},
		"it is being linked":    {func(_ *rig, n *Inode) { must.Do(n.BeginLink()) }, true},
		"it has another handle": {func(_ *rig, n *Inode) { n.Open(false) }, true},
		"the trash needs it":    {func(_ *rig, n *Inode) { n.forTrash = true }, true},
		"it has a name again":   {func(_ *rig, n *Inode) { n.attr.Nlink = 1 }, true},
		"it has another pin":    {func(r *rig, n *Inode) { r.client.Pins.HoldAgain(n.ino) }, true},
		"its lease is leaving":  {func(r *rig, n *Inode) { r.releaseLease(n); n.MarkPrivate() }, true},
		"its session has ended": {func(_ *rig, n *Inode) {
			n.privateIn = session.New(fs.Session{})
			session.NewCurrent(n.privateIn).Drop(n.privateIn)
		}, true},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.create("f")
			n.MarkPrivate()
			r.write(n, []byte("x"), 0)
			n.Observe(must.Get(Last(r.Do(t.Context(), &fs.Unlink{Parent: fs.RootIno, Name: "f", Time: 1}))).Attr)
			n.forTrash = false
			done := must.Get(r.client.AwaitExclusive(t.Context(), n.ino)) // no release flushes the file
			defer done()
			r.delayOnce("flush.decide.before", nil)
			c.before(r, n)
			n.Close(true)
			if n.Unpin(); n.IsUnflushed() != c.keeps {
				t.Errorf("the data is kept: %t", !c.keeps)
			}
			if err := n.BeginLink(); (err == nil) != c.keeps {
				t.Errorf("a link gets %v", err)
			}
		})
	}
}

func TestNewFile_IsKnownToOthersOnceItsLeaseIsGone(t *testing.T) {
	for name, lose := range map[string]func(*rig, *Inode){
		"release":    (*rig).releaseLease,
		"suspension": func(r *rig, n *Inode) { r.write(n, []byte("x"), 0); r.ReleaseClean(r.t.Context()) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n := r.createSynced("f")
			n.MarkPrivate()
			if lose(r, n); !r.HasWritersAndIsKnown(n.ino) {
				t.Error("the file is still private")
			}
		})
	}
}

func TestTrash_NeedsABareChmod(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.Use(7)
		if n.pending = (&fs.Setattr{Set: fs.SetMode}); !n.isNeededInTrash(8, 0) {
			t.Error("the trash would have the old mode")
		}
	})
}
