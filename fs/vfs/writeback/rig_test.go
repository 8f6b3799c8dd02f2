package writeback

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/arch"
	"dfs/test/must"
)

// blobData is too large to be stored in the metadata.
var blobData = make([]byte, 2*inlineSyncBytes)

// errFinal is a failure that no flush repeats.
var errFinal = fs.ErrTooLarge

// withRig runs a test in fake time.
func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t)) })
}

// runRig is withRig for a subtest.
func runRig(t *testing.T, name string, test func(*testing.T, *rig)) {
	t.Run(name, func(t *testing.T) { withRig(t, test) })
}

// fakeKernel counts what the front end is told to drop.
type fakeKernel struct {
	names, attrs atomic.Int32
	keepsPages   atomic.Bool
}

func (k *fakeKernel) DropNames()      { k.names.Add(1) }
func (k *fakeKernel) DropAttr(fs.Ino) { k.attrs.Add(1) }

func (k *fakeKernel) DropPages(fs.Ino) bool {
	if k.keepsPages.Load() {
		time.Sleep(time.Second)
		return false
	}
	return true
}

func (r *rig) at(step string) error {
	if hook, ok := r.steps.Load(step); ok {
		return hook.(func() error)()
	}
	return nil
}

// on calls hook at a failpoint.
func (r *rig) on(step string, hook func() error) {
	must.Succeed(r.t, arch.CheckFailpoint(step))
	r.steps.Store(step, hook)
}

func (r *rig) failOnce(step string, err error) { r.once(step, 0, err) }

// delayOnce makes the next arrival at a failpoint take a second. err may be nil.
func (r *rig) delayOnce(step string, err error) { r.once(step, time.Second, err) }

func (r *rig) once(step string, delay time.Duration, err error) {
	var reached atomic.Bool
	r.on(step, func() error {
		if reached.Swap(true) {
			return nil
		}
		time.Sleep(delay)
		return err
	})
}

func (r *rig) wantErr(err, want error) {
	r.t.Helper()
	if !errors.Is(err, want) {
		r.t.Errorf("the error is %v, want %v", err, want)
	}
}

// createSynced is create for a file that the leader knows.
func (r *rig) createSynced(name string) *Inode {
	r.t.Helper()
	n := r.create(name)
	must.Succeed(r.t, r.Sync(r.t.Context()))
	return n
}

func (r *rig) setattr(ctx context.Context, n *Inode, s fs.Setattr) {
	r.t.Helper()
	done, held, err := r.client.Acquire(ctx, n.ino)
	must.Succeed(r.t, err)
	defer done()
	s.Ino, s.Time = n.ino, fs.TimeOf(time.Now())
	_, err = r.Setattr(ctx, s, held)
	must.Succeed(r.t, err)
}

func (r *rig) chmod(n *Inode, mode uint32) {
	r.t.Helper()
	r.setattr(r.t.Context(), n, fs.Setattr{Set: fs.SetMode, Mode: mode})
}

// store is the kernel's write-back of a mapping.
func (r *rig) store(n *Inode, p []byte) {
	r.t.Helper()
	must.Succeed(r.t, n.WriteStores(r.t.Context(), 0, func(bool) ([]byte, []fs.Range, error) {
		return p, []fs.Range{{To: uint64(len(p))}}, nil
	}))
}

func renameOp(from, to string) *fs.Rename {
	return &fs.Rename{Parent: fs.RootIno, Name: from, NewParent: fs.RootIno, NewName: to, Time: 1}
}

// startAll starts all flushes, and lets them run until they wait.
func (r *rig) startAll() {
	r.StartFlush()
	r.StartCommit()
	synctest.Wait()
}

// startDoomedWrite leaves a write in flight that is lost a second later.
func (r *rig) startDoomedWrite(n *Inode) {
	r.write(n, blobData, 0)
	r.delayOnce("flush.prepare.before", errFinal)
	r.startAll()
}

func (r *rig) releaseLease(n *Inode) {
	r.cache.Release([]fs.Ino{n.ino}, false)
	synctest.Wait()
}

func (r *rig) endSession() {
	s := r.client.Session()
	must.Succeed(r.t, r.cluster.Expire(s.Session))
	r.client.Fenced(s)
}

// committed returns what the leader's state has under a name in the root. Ino is 0 if there is nothing.
func (r *rig) committed(name string) (a fs.Attr) {
	r.cluster.View(func(v state.View) { a, _ = v.Lookup(fs.RootIno, name) })
	return a
}

// setQuota sets a quota that no test reaches.
func (r *rig) setQuota() {
	must.Do(r.cluster.SetQuota(fs.QuotaOf{}, &fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 30}}))
}

// limit makes writes need a reservation.
func (r *rig) limit() {
	r.cluster.Tell([]fs.NodeInfo{{ID: "n1"}})
	r.setQuota()
	synctest.Wait()
}
