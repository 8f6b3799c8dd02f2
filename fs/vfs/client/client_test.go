package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/tasks"
	"dfs/raftmeta/memleader"
	"dfs/test/arch"
	"dfs/test/must"
)

// line is a connection to a cluster in memory. If commit or abort is not nil, it replaces that call.
type line struct {
	fs.Meta
	commit func() (*fs.TxResult, error)
	abort  func() (*fs.TxResult, error)
	attach func(fs.Held)
	sent   func(*fs.Tx)
	looked func()       // is called after each lookup
	slept  atomic.Int64 // for how long the machine was suspended
	faults sync.Map     // an error for some failpoints
}

func (l *line) at(step string) error {
	if err, ok := l.faults.Load(step); ok {
		return err.(error)
	}
	return nil
}

func (l *line) fail(step string, err error) {
	must.Do(arch.CheckFailpoint(step))
	l.faults.Store(step, err)
}

func (l *line) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	if l.sent != nil {
		l.sent(tx)
	}
	if l.commit != nil {
		return l.commit()
	}
	return l.Meta.Commit(ctx, tx)
}

func (l *line) Abort(ctx context.Context, epoch fs.Epoch, id fs.TxID) (*fs.TxResult, error) {
	if l.abort != nil {
		return l.abort()
	}
	return l.Meta.Abort(ctx, epoch, id)
}

func (l *line) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	if l.looked != nil {
		defer l.looked()
	}
	return l.Meta.Lookup(ctx, dir, name)
}

func (l *line) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	if l.attach != nil {
		l.attach(held)
	}
	return l.Meta.Attach(ctx, s, held)
}

// withClient runs a test in fake time, with a client that has a session and is not started.
func withClient(t *testing.T, test func(*testing.T, *Client, *line)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := must.Get(memleader.New(memleader.Config{}))
		defer cluster.Close()
		group, log, began := tasks.New(t.Context()), slog.New(slog.DiscardHandler), time.Now()
		defer group.Cancel()
		l := new(line)
		records := cache.New(cache.Config{LeasesMax: 1000, BytesMax: 1 << 20, Mappings: mapped.NewFiles(), Logger: log,
			Boottime: func() time.Duration { return time.Hour + time.Since(began) + time.Duration(l.slept.Load()) }})
		records.SetHooks(cache.Hooks{IsOpen: func(fs.Ino) bool { return false }, Release: func(inos []fs.Ino) {
			group.Go(func() {
				for _, ino := range inos {
					records.TryClose(ino, func(fs.Ino) bool { return true })
				}
				records.FinishRelease(inos)
			})
		}, FlushStores: func(fs.Ino) {}})
		l.Meta = cluster.Mount(l.at)
		c := must.Get(Open(t.Context(), Config{Meta: l, Cache: records, Locks: locktable.New(), Tasks: group, Faults: l.at,
			OpTimeout: 10 * time.Second, Now: time.Now, Activity: func() fs.Activity { return fs.Activity{} }, Logger: log}))
		c.hooks = Hooks{CommitJournal: func(context.Context, ...fs.Ino) error { return nil },
			EndSession: func(end func() bool) { end() }, Flushed: func() uint64 { return 0 }, Recall: func([]fs.Ino) {},
			Bases: func([]fs.Lease) []fs.Base { return nil }}
		test(t, c, l)
	})
}

// startWithFile starts the client, and creates a file whose attributes are cached under an exclusive lease.
func startWithFile(t *testing.T, c *Client) fs.Attr {
	c.Start(c.hooks)
	synctest.Wait()
	ino := must.Get(c.NewIno(t.Context()))
	must.Get(c.Transact(t.Context(), []fs.Op{&fs.Create{Ino: ino, Parent: fs.RootIno, Name: "f", Type: fs.TypeRegular}}))
	a := must.Get(c.Getattr(t.Context(), ino))
	if _, cached := c.cache.Cached(ino); !cached {
		t.Fatal("the file is not cached")
	}
	return a
}

func TestLayout_OfWhichAPartIsCachedSaysWhereItContinues(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		write := &fs.Write{Ino: startWithFile(t, c).Ino}
		for i := range uint64(1000) {
			write.Extents = append(write.Extents, fs.Extent{Off: fs.BlobMax + i<<20, Len: 1, Data: []byte{1}})
		}
		must.Get(c.Transact(t.Context(), []fs.Op{write}))
		c.cache.Invalidate([]fs.Ino{write.Ino})
		synctest.Wait()
		must.Get(c.FetchLayoutAround(t.Context(), write.Ino, fs.Range{From: fs.BlobMax, To: fs.BlobMax + 1}))
		if got := must.Get(c.Layout(t.Context(), write.Ino, fs.BlobMax)); got.More == 0 {
			t.Errorf("the file ends after %d of %d extents", len(got.Extents), len(write.Extents))
		}
	})
}

// The leader would reply with the state before the journal.
func TestRead_CommitsTheJournalOfItsInodeFirst(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		const ino = 7
		errJournal, ctx := errors.New("the journal is lost"), t.Context()
		c.hooks.CommitJournal = func(_ context.Context, inos ...fs.Ino) error {
			if slices.Contains(inos, ino) {
				return errJournal
			}
			return nil
		}
		_, _, leased := c.LeasedAttr(ctx, ino)
		for name, err := range map[string]error{
			"LeasedAttr":    leased,
			"Readlink":      errOf(c.Readlink(ctx, ino)),
			"Listxattr":     errOf(c.Listxattr(ctx, ino)),
			"Walk":          errOf(c.Walk(ctx, ino, 0, 1, fs.Walk{})),
			"ReaddirSorted": errOf(c.ReaddirSorted(ctx, ino, "", 1)),
		} {
			if !errors.Is(err, errJournal) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func errOf[T any](_ T, err error) error { return err }

func TestLookupsThatFail_DoNotMakeANameLookAbsent(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		startWithFile(t, c)
		c.cache.Invalidate([]fs.Ino{fs.RootIno})
		synctest.Wait()
		must.Get(c.Getattr(t.Context(), fs.RootIno))
		l.fail("readdir", fs.ErrUnavailable)
		for i := range 20 { // enough for a look-ahead
			_, _, _ = c.Lookup(t.Context(), fs.RootIno, fmt.Sprint(i))
		}
		l.fail("lookup", fs.ErrUnavailable)
		for range 2 {
			if _, _, err := c.Lookup(t.Context(), fs.RootIno, "f"); !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("the error is %v", err)
			}
		}
	})
}

func TestReadOnlyCertificate_AllowsNoChange(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		c.latest.Load().ReadOnly = true
		if err := c.MayChange(); !errors.Is(err, fs.ErrReadOnly) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestLookup_SaysIfItsReplyMayLackAChangeOfThisMount(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		ino := startWithFile(t, c).Ino
		l.looked = func() { c.cache.Invalidate([]fs.Ino{ino}) }
		if _, valid, err := c.FetchName(t.Context(), fs.RootIno, "f"); err != nil || !valid.Outdated {
			t.Errorf("got %+v, %v", valid, err)
		}
	})
}

func TestLeaseThatIsNotRequested_IsNotHeld(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		startWithFile(t, c)
		if _, held, err := c.acquire(t.Context(), []fs.Ino{999}, nil, func(fs.Ino) bool { return true }); held || err != nil {
			t.Errorf("held: %t, %v", held, err)
		}
	})
}

func TestAttributes_AreNotFetchedIfTheJournalIsNotCommitted(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		c.hooks.CommitJournal = func(context.Context, ...fs.Ino) error { return fs.ErrNoSpace }
		if _, _, err := c.FetchAttr(t.Context(), fs.RootIno); !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestRemoval_KeepsTheLeaseOnTheFileThatItFindsByName(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		ino := startWithFile(t, c).Ino
		must.Get(c.AwaitExclusive(t.Context(), fs.RootIno))()
		_, _, err := c.Lookup(t.Context(), fs.RootIno, "f")
		must.Succeed(t, err)
		done, _, err := c.AcquireFor(t.Context(), []fs.Op{&fs.Unlink{Parent: fs.RootIno, Name: "f"}})
		must.Succeed(t, err)
		defer done()
		synctest.Wait()
		c.cache.SetHooks(cache.Hooks{IsOpen: func(fs.Ino) bool { return false }, Release: func([]fs.Ino) {}})
		c.cache.Release([]fs.Ino{ino}, false)
		if unused, _ := c.cache.IsUnused(ino); unused {
			t.Error("the lease may be released during the removal")
		}
	})
}
