package writeback

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func TestDividedFlush_SetsTheAttributesWithItsLastTransaction(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, fl := r.createSynced("f"), newFlush(r.client.Session())
		r.write(n, blobData[:3*spanMin], 0)
		r.chmod(n, 0o600)
		fl.spanMax, fl.opsMax = spanMin, 1
		n.moveDirtyToFlushes(takeAll, func(int64, uint64) (*flush, bool) { return fl, false })
		var modes []uint32
		r.on("flush.decide.after", func() error {
			modes = append(modes, r.committed("f").Mode)
			return nil
		})
		must.Succeed(t, n.Flush(t.Context()))
		if size := r.committed("f").Size; size != 3*spanMin || !slices.Equal(modes, []uint32{0o644, 0o644, 0o600}) {
			t.Errorf("the size is %d, and the modes after each transaction were %o", size, modes)
		}
	})
}

func TestAttempt_NamesAUserOnlyForTheChmod(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, fl, user := r.createSynced("f"), newFlush(r.client.Session()), fs.Actor{Known: true, UID: 7}
		r.write(n, []byte("x"), 0)
		r.setattr(session.WithActor(t.Context(), user), n, fs.Setattr{Set: fs.SetMode, Mode: 0o600})
		n.moveDirtyToFlushes(takeAll, func(int64, uint64) (*flush, bool) { return fl, false })
		if got := r.build(fl).actors; !slices.Equal(got, fs.Actors{{From: 1, Actor: user}, {From: 2}}) {
			t.Errorf("the actors are %+v", got)
		}
	})
}

func TestAttempt_PutsSmallFilesIntoABlobIfTheyDoNotFitInline(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		fl := newFlush(r.client.Session())
		for ino := range fs.Ino(InlineBytesMax/fs.InlineMax + 1) {
			n := r.Use(100 + ino)
			n.dirty = dirty.Segments{{Data: make([]byte, fs.InlineMax)}}
			n.moveDirtyToFlushes(takeAll, func(int64, uint64) (*flush, bool) { return fl, false })
		}
		if a := r.build(fl); a.blob == nil || len(a.blob.Data) != fs.InlineMax {
			t.Error("the blob does not have exactly the last file")
		}
	})
}

func TestAttemptWithUnreservedStores_KeepsCapabilitiesAndObeysTheQuota(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, fl := r.createSynced("f"), newFlush(r.client.Session())
		r.store(n, []byte("x"))
		n.unreserved = true
		n.moveDirtyToFlushes(takeAll, func(int64, uint64) (*flush, bool) { return fl, false })
		if call := r.leasesFor(fl, r.build(fl)); len(call.Changed) > 0 || call.Acknowledged {
			t.Errorf("it is sent with %+v", call)
		}
	})
}
