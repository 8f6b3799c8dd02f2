package client

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func unavailable() (*fs.TxResult, error) { return nil, fs.ErrUnavailable }

func TestCommit_StaysInDoubtIfALaterAttemptIsNotSent(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		s := c.Session()
		commit := c.BeginCommit(&Tx{Tx: s.Tx(s.Begin(), nil, nil), Session: s, Failpoint: "op.decide"}, metacall.CommitOptions{})
		defer commit.End()
		l.commit = unavailable
		commit.Try(t.Context())
		l.fail("op.decide.before", fs.ErrUnavailable)
		if o := commit.Try(t.Context()); !o.InDoubt {
			t.Errorf("the outcome is %+v", o)
		}
		l.faults.Clear()
		l.commit = func() (*fs.TxResult, error) { return &fs.TxResult{Err: fs.CodeFenced}, nil }
		if o := commit.Try(t.Context()); !o.InDoubt {
			t.Errorf("after the end of the session, the outcome is %+v", o)
		}
	})
}

func TestTransactionWithoutAReply_LeavesNoOldRecords(t *testing.T) {
	rename := []fs.Op{&fs.Rename{Parent: fs.RootIno, Name: "unknown", NewParent: fs.RootIno, NewName: "unknown, too"}}
	for name, giveUp := range map[string]func(context.Context, *Client, *line, fs.Ino){
		"the abort finds it committed": func(_ context.Context, c *Client, _ *line, _ fs.Ino) {
			c.abort(c.Session(), &fs.Tx{Ops: rename}, Outcome{})
		},
		"a later abort finds it committed": func(ctx context.Context, c *Client, _ *line, _ fs.Ino) {
			must.Do(c.resolve(ctx, unresolvedTx{session: c.Session(), ops: rename}))
		},
		"the abort fails": func(ctx context.Context, c *Client, l *line, ino fs.Ino) {
			l.commit, l.abort = unavailable, unavailable
			_, _ = c.Transact(ctx, []fs.Op{&fs.Setattr{Ino: ino, Set: fs.SetMode}})
		},
	} {
		withClient(t, func(t *testing.T, c *Client, l *line) {
			a := startWithFile(t, c)
			l.abort = func() (*fs.TxResult, error) { return &fs.TxResult{Results: []fs.Result{{Replaced: a}}}, nil }
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			giveUp(ctx, c, l, a.Ino)
			if _, cached := c.cache.Cached(a.Ino); cached {
				t.Errorf("%s: the file is still cached", name)
			}
		})
	}
}

func TestAbortThatFails_LeavesTheOutcomeUnknown(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		l.abort = unavailable
		if c.resolve(t.Context(), unresolvedTx{session: c.Session()}) == nil {
			t.Error("the transaction counts as resolved")
		}
		l.abort = func() (*fs.TxResult, error) { return nil, fs.ErrFenced }
		if o := c.abort(c.Session(), &fs.Tx{}, Outcome{}); !o.InDoubt {
			t.Errorf("after the end of the session, the outcome is %+v", o)
		}
	})
}

func TestQuotaError_IsNotReturnedIfTheSecondAttemptMayBeCommitted(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		ino := startWithFile(t, c).Ino
		l.abort, l.commit = unavailable, func() (*fs.TxResult, error) {
			l.commit = unavailable
			return &fs.TxResult{Err: fs.CodeQuota}, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Transact(ctx, []fs.Op{&fs.Setattr{Ino: ino, Set: fs.SetUID}}); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestRefusal_OutdatesTheRecordsThatContradictIt(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		ino := startWithFile(t, c).Ino
		l.commit = func() (*fs.TxResult, error) { return &fs.TxResult{Err: fs.CodeNotExist}, nil }
		_, err := c.Transact(t.Context(), []fs.Op{&fs.Setattr{Ino: ino, Set: fs.SetMode}})
		if _, cached := c.cache.Cached(ino); cached || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the file is cached: %t, after %v", cached, err)
		}
	})
}

func TestResultOfAWrite_IncludesTheRemovalOfCapabilities(t *testing.T) {
	result := fs.TxResult{Results: []fs.Result{{Attr: fs.Attr{Ino: 7, Version: 1}}, {Attr: fs.Attr{Ino: 7, Version: 2}},
		{Attr: fs.Attr{Ino: 8, Version: 3}}}}
	if withRemovals([]fs.Op{&fs.Write{Ino: 7}}, &result); result.Results[0].Attr.Version != 2 {
		t.Errorf("the result is %+v", result.Results[0].Attr)
	}
}

func TestLastCommit_IsWhenTheNewestAcceptedTransactionWasFirstSent(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		s := c.Session()
		begin := func() *PendingCommit {
			defer time.Sleep(time.Second)
			return c.BeginCommit(&Tx{Tx: s.Tx(s.Begin(), nil, nil), Session: s, Failpoint: "op.decide"}, metacall.CommitOptions{})
		}
		older, sent := begin(), fs.TimeOf(time.Now())
		newer, refused := begin(), begin()
		l.commit = func() (*fs.TxResult, error) { return &fs.TxResult{Index: 1000}, nil }
		newer.Try(t.Context())
		older.Try(t.Context())
		l.commit = func() (*fs.TxResult, error) { return &fs.TxResult{Err: fs.CodeQuota}, nil }
		if refused.Try(t.Context()); c.LastCommit() != sent {
			t.Errorf("it is %d, want %d", c.LastCommit(), sent)
		}
		stagedAfter := func() uint64 { return s.Tx(s.Begin(), nil, make([]fs.BlobInfo, 1)).StagedAfter }
		afterCommit := stagedAfter()
		if c.handleEvent(s, &fs.Event{Index: 2000}); afterCommit != 1000 || stagedAfter() != 2000 {
			t.Errorf("blobs are staged after %d, and then after %d", afterCommit, stagedAfter())
		}
	})
}

func TestRefusalOfASecondOperation_OutdatesTheRecordsOfThatOne(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		ino := startWithFile(t, c).Ino
		l.commit = func() (*fs.TxResult, error) { return &fs.TxResult{Err: fs.CodeNotExist, Failed: 1}, nil }
		_, err := c.Transact(t.Context(), []fs.Op{&fs.Setattr{Ino: ino + 1}, &fs.Setattr{Ino: ino, Set: fs.SetMode}})
		if _, cached := c.cache.Cached(ino); cached || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the file is cached: %t, after %v", cached, err)
		}
	})
}

func TestQuotaError_IsNotReturnedIfTheSecondAttemptIsCommitted(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		ino := startWithFile(t, c).Ino
		l.commit = func() (*fs.TxResult, error) {
			l.commit = nil
			return &fs.TxResult{Err: fs.CodeQuota}, nil
		}
		must.Get(c.Transact(t.Context(), []fs.Op{&fs.Setattr{Ino: ino, Set: fs.SetUID}}))
	})
}

func TestTransactionsInDoubt_AreAllResolvedLater(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		l.commit, l.abort = unavailable, unavailable
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, _ = c.Transact(ctx, []fs.Op{&fs.UpdateAtime{Ino: fs.RootIno}})
			cancel()
		}
		l.commit, l.abort = nil, nil
		c.Start(c.hooks)
		if synctest.Wait(); c.Session().Undecided() > 0 {
			t.Errorf("%d transactions may still be committed", c.Session().Undecided())
		}
	})
}

func TestAbortOfACommittedTransaction_InvalidatesWhatItsOperationsAndResultsName(t *testing.T) {
	for _, inResult := range []bool{false, true} {
		withClient(t, func(t *testing.T, c *Client, l *line) {
			a := startWithFile(t, c)
			op, result := &fs.Setattr{Ino: a.Ino}, fs.Result{}
			if inResult {
				op.Ino, result.Attr = a.Ino+1, a
			}
			removal := fs.Result{Attr: fs.Attr{Ino: a.Ino + 2}}
			l.abort = func() (*fs.TxResult, error) { return &fs.TxResult{Results: []fs.Result{result, removal}}, nil }
			got := c.abort(c.Session(), &fs.Tx{Ops: []fs.Op{op}}, Outcome{}).Result.Results
			if _, cached := c.cache.Cached(a.Ino); cached || len(got) != 1 || got[0].Attr.Ino != result.Attr.Ino {
				t.Errorf("the file is cached: %t, after the results %+v", cached, got)
			}
		})
	}
}

func TestFileWithoutAName_KeepsItsCapabilitiesOnlyInATruncation(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		ino := startWithFile(t, c).Ino
		must.Get(c.Hold(t.Context(), ino, false))
		must.Get(c.ReportPin(t.Context(), ino))
		must.Get(c.Transact(t.Context(), []fs.Op{&fs.Unlink{Parent: fs.RootIno, Name: "f"}}))
		if a := must.Get(c.Getattr(t.Context(), ino)); c.IsOrphan(&a) {
			t.Error("the open file counts as deleted")
		}
		got := c.leasesFor([]fs.Op{&fs.Setattr{Ino: ino, Set: fs.SetSize}, &fs.Write{Ino: ino}, &fs.Write{Ino: ino + 1}}).Changed
		if !slices.Equal(got, []fs.Ino{ino, ino + 1}) {
			t.Errorf("the files %v lose their capabilities", got)
		}
	})
}

func TestTransaction_NamesItsUserAndReturnsOneResultForEachOperation(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		a, user := startWithFile(t, c), fs.Actor{Known: true, UID: 7}
		l.sent = func(tx *fs.Tx) {
			if !slices.Equal(tx.Actors, fs.Actors{{Actor: user}}) {
				t.Errorf("the actors are %+v", tx.Actors)
			}
		}
		l.commit = func() (*fs.TxResult, error) { // with a removal of capabilities
			return &fs.TxResult{Results: []fs.Result{{Attr: a}, {Attr: a}}}, nil
		}
		got := must.Get(c.Transact(session.WithActor(t.Context(), user), []fs.Op{&fs.Setattr{Ino: a.Ino, Set: fs.SetSize}}))
		if len(got) != 1 {
			t.Errorf("the results are %+v", got)
		}
	})
}
