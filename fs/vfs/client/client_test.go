package client

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/tasks"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// line is a connection to a cluster in memory. The functions that are not nil replace its methods.
type line struct {
	fs.Meta
	commit func() (*fs.TxResult, error)
	abort  func() (*fs.TxResult, error)
	attach func(fs.Held)
	faults map[string]error
}

func (l *line) at(step string) error { return l.faults[step] }

func (l *line) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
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
		records := cache.New(cache.Config{LeasesMax: 1000, BytesMax: 1 << 20, Mappings: mapped.NewFiles(), Logger: log,
			Boottime: func() time.Duration { return time.Hour + time.Since(began) }})
		records.SetHooks(cache.Hooks{IsOpen: func(fs.Ino) bool { return false }, Release: func(inos []fs.Ino) {
			group.Go(func() {
				for _, ino := range inos {
					records.TryClose(ino, func(fs.Ino) bool { return true })
				}
				records.FinishRelease(inos)
			})
		}, FlushStores: func(fs.Ino) {}})
		l := &line{Meta: cluster.Mount(nil)}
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
	must.Get(c.Transact(t.Context(), []fs.Op{&fs.Create{Ino: ino, Parent: fs.RootIno, Name: "f", Type: fs.TypeRegular, Mode: 0o644}}))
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
