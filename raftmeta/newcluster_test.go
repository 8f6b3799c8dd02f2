package raftmeta

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

func TestNewCluster_BelongsToTheUserWhoFormsIt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.RootUID, cfg.RootGID = 1000, 100 })
		c.converge()
		must.Succeed(t, c.follower().local(func(v *storage.ReadView) error {
			root, sessions := must.Get(v.Getattr(fs.RootIno)), must.Get(v.Sessions())
			if root.UID != 1000 || root.GID != 100 || len(sessions) > 0 {
				t.Errorf("the root belongs to %d:%d, and there are the sessions %v", root.UID, root.GID, sessions)
			}
			return nil
		}))
	})
}

func TestRefusalAtALimit_NamesIt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		n := newCluster(t, 1, nil).leader()
		var err error
		for i := 0; i <= fs.AccountsMax && err == nil; i++ {
			err = n.PutAccount(t.Context(), fs.Account{Name: fmt.Sprint("a", i), Secret: fs.Secret(strings.Repeat("s", fs.SecretMin))})
		}
		if !errors.Is(err, fs.ErrBusy) || !strings.Contains(err.Error(), "1024 accounts") {
			t.Errorf("one account too many: %v", err)
		}
		err = n.ScheduleSnapshots(t.Context(), fs.SnapshotSchedule{Hourly: 500, Daily: 13})
		if !errors.Is(err, fs.ErrInvalid) || !strings.Contains(err.Error(), "512 hourly and daily") {
			t.Errorf("too many automatic snapshots: %v", err)
		}
	})
}
