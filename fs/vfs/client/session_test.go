package client

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/session"
	"dfs/test/must"
)

func TestRequestThatWaitsForASession_FailsIfLocksAreLostMeanwhile(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		ctx := c.Begin(t.Context())
		c.sessions.Drop(c.Session())
		time.AfterFunc(time.Second, func() {
			c.Origins.End(true, 0)
			c.sessions.Set(session.New(fs.Session{ID: 9}))
		})
		if _, err := c.SessionFor(ctx); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestNextSession_IsNotUsedIfAnOpenFileIsNotPinned(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		c.Pins.HoldAgain(fs.RootIno)
		s := c.Session()
		must.Succeed(t, c.meta.CloseSession(t.Context(), s.Session))
		if err := c.prepareSession(t.Context(), s); !errors.Is(err, fs.ErrFenced) || len(c.abandoned) != 1 {
			t.Errorf("the error is %v, and %d sessions are to be ended", err, len(c.abandoned))
		}
	})
}

func TestNextSession_DoesNotAnswerTheSuspensionOfTheLast(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		l.attach = func(held fs.Held) {
			if held.Work.Suspension != 0 {
				t.Errorf("it attaches with %+v", held.Work)
			}
		}
		c.suspension = 1
		c.sessions.Drop(c.Session())
		c.Start(c.hooks)
		synctest.Wait()
	})
}

func TestLocks_AreNamedAfterASuspensionUnlessTheLeaderHasTakenThem(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		s, locked := c.Session(), []fs.Ino(nil)
		c.cfg.Locks.Restore(s, &ledger.Locks{Owners: []ledger.LockOwner{
			{Held: []fs.Lock{{Ino: 7, Type: fs.LockWrite, End: 1}}},
			{Held: []fs.Lock{{Ino: 8, Type: fs.LockWrite, End: 1}}}}}, nil)
		c.handleEvent(s, &fs.Event{LostLocks: []fs.Ino{6, 8}})
		l.attach, c.suspension = func(held fs.Held) { locked = held.Work.Locked }, 1
		if stream, err := c.attach(t.Context(), s, nil); err == nil {
			must.Succeed(t, stream.Close())
		}
		if !slices.Equal(locked, []fs.Ino{7}) {
			t.Errorf("the locked files are %v", locked)
		}
	})
}

func TestNextSession_BeginsWithoutAnOpenFileThatHasLeftTheSubtree(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		var gone fs.Ino
		c.hooks.Gone = func(ino fs.Ino) { gone = ino }
		c.Pins.HoldAgain(7)
		l.fail("pin", fs.ErrAccess)
		if err := c.prepareSession(t.Context(), c.Session()); err != nil || gone != 7 {
			t.Errorf("inode %d is gone: %v", gone, err)
		}
	})
}

func TestNextSession_MustBeOfTheSameCluster(t *testing.T) {
	var c Client
	c.latest.Store(&fs.Session{ID: 1, Cluster: "a"})
	if err := c.checkSuccessor(&fs.Session{ID: 2, Cluster: "b"}); !errors.Is(err, fs.ErrWrongCluster) {
		t.Errorf("the error is %v", err)
	}
}

func TestNewSession_IsAttachedWithItsPinsWhileItIsPrepared(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, l *line) {
		var pins []fs.Ino
		l.attach = func(held fs.Held) { pins = held.Pins }
		c.Pins.HoldAgain(fs.RootIno)
		must.Succeed(t, c.start(t.Context(), c.Session(), func(context.Context) error {
			time.Sleep(c.Session().Timeout() / 2)
			return nil
		}))
		if len(pins) != 1 {
			t.Errorf("it pins %v", pins)
		}
	})
}

func TestRequestOfAnEndedSession_BeginsNoChange(t *testing.T) {
	withClient(t, func(t *testing.T, c *Client, _ *line) {
		ctx := c.Begin(t.Context())
		c.Origins.End(false, 0)
		if _, err := c.BeginChange(ctx); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("the error is %v", err)
		}
	})
}
