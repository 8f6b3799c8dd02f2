package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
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
	result := fs.TxResult{Results: []fs.Result{{Attr: fs.Attr{Ino: 7, Version: 1}}, {Attr: fs.Attr{Ino: 7, Version: 2}}}}
	if withRemovals([]fs.Op{&fs.Write{Ino: 7}}, &result); result.Results[0].Attr.Version != 2 {
		t.Errorf("the result is %+v", result.Results[0].Attr)
	}
}
