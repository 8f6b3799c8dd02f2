package metarpc

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func TestFinder_PassesOverForeignNodesAndFailsIfThereAreNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		elected, replaced := time.Now().Add(time.Minute), time.Now().Add(time.Hour)
		f := testFinder(t, func(_ context.Context, addr string) error {
			switch now := time.Now(); {
			case addr == "foreign" || now.After(replaced):
				return fs.ErrForeignNode
			case now.Before(elected):
				return &fs.NotLeaderError{}
			}
			return nil
		}, "foreign", "own")
		v, err := f.find(t.Context())
		if err != nil || v.addr != "own" {
			t.Fatal(v, err)
		}
		time.Sleep(time.Hour)
		f.dropLeader(v, "", fs.ErrUnavailable)
		if _, err := f.find(t.Context()); !errors.Is(err, fs.ErrForeignNode) {
			t.Error(err)
		}
	})
}
