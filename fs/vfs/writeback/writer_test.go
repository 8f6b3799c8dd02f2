package writeback

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/tasks"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// waitMax is how long a test waits for a condition.
const waitMax = 10 * time.Second

// These tests need the inside of this package. The others are in package vfs, and use a whole mount.

// rig is a Writer on a cluster of one node in memory. It flushes nothing because of its age.
type rig struct {
	*Writer
	t       *testing.T
	cluster *memleader.Cluster
	kernel  fakeKernel
	steps   sync.Map // a func() error for some failpoints
}

func newRig(t *testing.T) *rig { return newRigWith(t, func(m fs.Meta) fs.Meta { return m }) }

// newRigWith wraps the connection to the cluster.
func newRigWith(t *testing.T, wrap func(fs.Meta) fs.Meta) *rig {
	cluster, err := memleader.New(memleader.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	store := memstore.New(memstore.Config{Node: "n1"})
	const timeout = 10 * time.Second
	r, began := &rig{t: t, cluster: cluster}, time.Now()
	group, log, mappings := tasks.New(t.Context()), slog.New(slog.DiscardHandler), mapped.NewFiles()
	t.Cleanup(group.Cancel)
	records := cache.New(cache.Config{LeasesMax: 1000, BytesMax: 1 << 20, Mappings: mappings, Logger: log,
		Boottime: func() time.Duration { return time.Hour + time.Since(began) }})
	records.SetKernel(&r.kernel)
	c, err := client.Open(t.Context(), client.Config{Meta: wrap(cluster.Mount(r.at)), Cache: records, Faults: r.at,
		Locks: locktable.New(), Tasks: group,
		OpTimeout: timeout, Now: time.Now, Activity: func() fs.Activity { return fs.Activity{} }, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	r.Writer = New(Config{Client: c, Cache: records, Store: store, BlobCache: blobcache.New(0, nil),
		Mappings: mappings, Tasks: group, Faults: r.at,
		DirtyMax: 1 << 20, BlobSize: fs.BlobMax, InlineMax: fs.InlineMax, OpTimeout: timeout, Now: time.Now, Logger: log})
	c.Start(client.Hooks{CommitJournal: r.CommitJournal, EndSession: r.EndSession, Gone: r.Gone,
		Flushed: r.Progress, Late: r.IsLate, AwaitLosses: r.AwaitLosses,
		Recall: func([]fs.Ino) {}})
	must.Happen(r.t, waitMax, "the journal may be used", func() bool { return records.Valid() && c.Nodes.AcceptJournal() })
	return r
}

// create creates a file in the root, and opens it.
func (r *rig) create(name string) *Inode {
	r.t.Helper()
	ino, err := r.client.NewIno(r.t.Context())
	must.Succeed(r.t, err)
	_, err = r.Do(r.t.Context(), &fs.Create{Ino: ino, Parent: fs.RootIno, Name: name, Type: fs.TypeRegular, Mode: 0o644, Time: 1})
	must.Succeed(r.t, err)
	return r.open(ino)
}

func (r *rig) open(ino fs.Ino) *Inode {
	r.t.Helper()
	a, err := r.client.Hold(r.t.Context(), ino, false)
	must.Succeed(r.t, err)
	n := r.Use(ino)
	n.Observe(a)
	n.Open(true)
	return n
}

func (r *rig) write(n *Inode, p []byte, off uint64) {
	r.t.Helper()
	_, err := n.Write(r.t.Context(), p, off, false, 0)
	must.Succeed(r.t, err)
}

func (r *rig) writeSynced(n *Inode, p []byte, off uint64) {
	r.t.Helper()
	r.write(n, p, off)
	must.Succeed(r.t, n.Flush(r.t.Context()))
}

func (r *rig) rename(n *Inode, from, to string) {
	r.t.Helper()
	needs, err := r.PrepareName(r.t.Context(), n.ino)
	must.Succeed(r.t, err)
	_, err = r.DoAfter(r.t.Context(), needs, &fs.Rename{Parent: fs.RootIno, Name: from, NewParent: fs.RootIno,
		NewName: to, Time: 1})
	must.Succeed(r.t, err)
}

func TestLosses_AreKeptOnlyForFilesThatExist(t *testing.T) {
	r := newRig(t)
	exists := r.create("f").ino
	for _, ino := range []fs.Ino{exists, exists + 1} {
		r.losses.Record(ino, losses.OfData, fs.ErrNoSpace)
		r.pruneIfDeleted(t.Context(), ino)
	}
	r.failOnce("getattr", fs.ErrUnavailable)
	if r.pruneIfDeleted(t.Context(), exists); !r.losses.IsIncomplete(exists) {
		t.Error("an outage counts as a deletion")
	}
	if got := r.losses.Inodes(); !slices.Equal(got, []fs.Ino{exists}) || r.useIfPresent(exists+1) != nil {
		t.Errorf("the table has %v", got)
	}
}

func TestSize_NeverShrinksWhenAFlushIsCommitted(t *testing.T) {
	r := newRig(t)
	n := r.create("f")
	var stop atomic.Bool
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for last := uint64(0); !stop.Load(); {
			if !n.mu.TryLock() { // Lock could miss the moment between two critical sections
				continue
			}
			size := n.size()
			n.mu.Unlock()
			if size < last {
				t.Errorf("size went from %d to %d", last, size)
				return
			}
			last = size
		}
	}()
	for i := range 2000 {
		r.writeSynced(n, []byte("x"), uint64(i))
	}
	stop.Store(true)
	<-stopped
}

// A lease has to be released during a write. The data is flushed before the lease is released.
func TestRelease_FlushesTheWriteThatIsInProgress(t *testing.T) {
	r := newRig(t)
	n := r.create("f")
	r.writeSynced(n, []byte("old"), 0)
	s, done, err := n.acquire(t.Context())
	must.Succeed(r.t, err)
	r.cache.Release([]fs.Ino{n.ino}, false)
	if left := r.releaseClean([]fs.Ino{n.ino}); len(left) == 0 {
		t.Fatal("the lease was released during a change")
	}
	_, err = (&write{n: n, session: s, yielded: true}).writeLocked(t.Context(), []byte("new"), 0)
	must.Succeed(r.t, err)
	done()
	must.Happen(r.t, waitMax, "the lease is released", func() bool { return !r.cache.IsUnreleased(n.ino) })
	if !r.isClean(n.ino) {
		t.Fatal("the lease is gone, and what was written under it is here only")
	}
}

// A writer may have waited for memory until its session was over. Others may have written since.
func TestWrite_ThatOutlastsItsSessionTakesNothing(t *testing.T) {
	r := newRig(t)
	n := r.create("f")
	s, done, err := n.acquire(t.Context())
	must.Succeed(r.t, err)
	defer done()
	r.client.Fenced(s)
	if _, err := (&write{n: n, session: s}).writeLocked(t.Context(), []byte("late"), 0); !errors.Is(err, fs.ErrFenced) {
		t.Fatal(err)
	}
	if !r.isClean(n.ino) {
		t.Fatal("something waits to be flushed over what others have written since")
	}
}

// A write waits for memory in steps. It may release the file once, and the end of a step must not
// count as that.
func TestWriteThatTimesOutWaitingForMemory_CanStillReleaseTheFile(t *testing.T) {
	r := newRig(t)
	n := r.create("f")
	r.budget.Give(-r.cfg.DirtyMax)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	wr := write{n: n}
	if err := wr.takeMemory(ctx, 5000); !errors.Is(err, context.DeadlineExceeded) || wr.yielded {
		t.Errorf("%v, yielded %v", err, wr.yielded)
	}
}

// The data of the ended session would hide what other mounts have written, and Sync would miss the
// loss.
func TestNextSession_BeginsAfterAllLossesAreRecorded(t *testing.T) {
	for name, change := range map[string]func(context.Context, *rig, *Inode){
		"data":      func(ctx context.Context, r *rig, n *Inode) { must.Get(n.Write(ctx, blobData, 0, false, 0)) },
		"operation": func(ctx context.Context, r *rig, _ *Inode) { must.Get(r.Do(ctx, renameOp("f", "g"))) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			ctx := t.Context()
			change(ctx, r, r.createSynced("f"))
			r.delayOnce("flush.decide.before", fs.ErrUnavailable)
			r.startAll()
			r.endSession()
			must.Get(r.client.AwaitSession(ctx))
			r.wantErr(r.losses.ForSync(), fs.ErrFenced)
		})
	}
}

func TestRequestOfAnEndedSession_ChangesNothing(t *testing.T) {
	touch := func(n *Inode) fs.Setattr { return fs.Setattr{Ino: n.ino, Set: fs.SetMtime, Mtime: 5, Time: 5} }
	for name, change := range map[string]func(context.Context, *rig, *Inode) error{
		"journal": func(ctx context.Context, r *rig, n *Inode) error {
			_, _, err := r.Apply(ctx, new(touch(n)))
			return err
		},
		"transaction": func(ctx context.Context, r *rig, n *Inode) error {
			_, err := r.client.Transact(ctx, []fs.Op{new(touch(n))})
			return err
		},
		"truncation": func(ctx context.Context, r *rig, n *Inode) error {
			_, err := r.Setattr(ctx, fs.Setattr{Ino: n.ino, Set: fs.SetSize, Size: 1}, true)
			return err
		},
		"pending attributes": func(ctx context.Context, _ *rig, n *Inode) error {
			if _, ok := n.deferSetattr(ctx, touch(n)); ok {
				return nil
			}
			return fs.ErrFenced
		},
		"write": func(ctx context.Context, _ *rig, n *Inode) error {
			_, err := n.Write(ctx, []byte("x"), 0, false, 0)
			return err
		},
		"direct write": func(ctx context.Context, _ *rig, n *Inode) error {
			_, err := (&write{n: n}).writeDirect(ctx, []byte("x"), 0)
			return err
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			n, old := r.createSynced("f"), r.client.Begin(t.Context())
			r.endSession()
			r.write(n, []byte("of the next session"), 0)
			r.wantErr(change(old, r, n), fs.ErrFenced)
		})
	}
}
