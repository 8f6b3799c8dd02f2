package raftmeta

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/storage"
)

const aliceSecret = "alice-has-a-secret-here"

func TestAccountSecrets_AreNotForRestrictedCertificates(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n := c.leader()
		if err := n.PutAccount(c.ctx(), fs.Account{Name: "alice", Secret: aliceSecret}); err != nil {
			t.Fatal(err)
		}
		if list, err := n.Accounts(c.ctx()); err != nil || len(list) != 1 || list[0].Secret != "" {
			t.Errorf("the list for operators has %+v, %v", list, err)
		}
		if list, err := n.AccountSecrets(c.ctx()); err != nil || len(list) != 1 || list[0].Secret != aliceSecret {
			t.Errorf("the list for front ends has %+v, %v", list, err)
		}
		for _, scope := range []fs.Scope{{ReadOnly: true}, {Subtree: "/d"}} {
			bound := fs.WithCaller(c.ctx(), fs.Caller{Owner: fs.Owner{Scope: scope}})
			if list, err := n.AccountSecrets(bound); !errors.Is(err, fs.ErrAccess) || len(list) != 0 {
				t.Errorf("a certificate restricted to %+v gets %d accounts, %v", scope, len(list), err)
			}
		}

		// A backup is made from a dump, also with a certificate that only permits reading.
		var dump bytes.Buffer
		if err := n.DumpMetadata(c.ctx(), &dump); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(dump.Bytes(), []byte(aliceSecret)) {
			t.Error("the dump has the secret")
		}
		if _, err := storage.VerifyDump(&dump); err != nil {
			t.Error(err)
		}
	})
}

// Certificates have their times in whole seconds.
func TestRemoveAccount_SeparatesTheCertificatesOfOneSecond(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n, alice := c.leader(), fs.Account{Name: "alice", Secret: aliceSecret}
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + time.Millisecond)))
		before := time.Now().Truncate(time.Second)
		err := errors.Join(n.PutAccount(c.ctx(), alice), n.RemoveAccount(c.ctx(), "alice"), n.PutAccount(c.ctx(), alice))
		if err != nil {
			t.Fatal(err)
		}
		after := time.Now().Truncate(time.Second)
		list, err := n.Accounts(c.ctx())
		if err != nil || len(list) != 1 {
			t.Fatalf("the accounts are %+v, %v", list, err)
		}
		if from := list[0].CertificatesFrom.Std().Truncate(time.Second); !before.Before(from) || after.Before(from) {
			t.Errorf("certificates count from %s; the old account's is of %s, the new one's of %s", from, before, after)
		}
	})
}

// An older node does not know the commands for accounts, and would stop at the first one.
func TestAccountsAndSnapshots_AreRefusedWhileANodeIsOld(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c, upgrade := newOldCluster(t, 3)
		upgrade(c.follower().cfg.ID)
		n := c.leader()
		if err := n.PutAccount(c.ctx(), fs.Account{Name: "alice", Secret: aliceSecret}); !errors.Is(err, fs.ErrNotSupported) {
			t.Errorf("add an account: %v", err)
		}
		if list, err := n.Accounts(c.ctx()); err != nil || len(list) != 0 {
			t.Errorf("the log has the command: %+v, %v", list, err)
		}
		if err := n.RemoveSnapshot(c.ctx(), "missing"); !errors.Is(err, fs.ErrNotSupported) {
			t.Errorf("remove a snapshot: %v", err)
		}
	})
}

// A client repeats its call if it gets no answer.
func TestCreateSnapshot_MayBeRepeated(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n := c.leader()
		for range 2 {
			if err := n.CreateSnapshot(c.ctx(), "monday", 1); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.CreateSnapshot(c.ctx(), "monday", 2); !errors.Is(err, fs.ErrExist) {
			t.Errorf("another call with the same name: %v", err)
		}
	})
}

func TestAccounts_SurviveASnapshotOfTheState(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		if err := c.leader().PutAccount(c.ctx(), fs.Account{Name: "alice", Secret: aliceSecret}); err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		snap, err := c.leader().store.State.Read()
		if err == nil {
			err = snap.Dump(&file)
			snap.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		copied, err := storage.OpenDump(t.TempDir(), &file, c.leader().logger)
		if err != nil {
			t.Fatal(err)
		}
		defer copied.Close()
		restored, err := copied.Read()
		if err != nil {
			t.Fatal(err)
		}
		defer restored.Close()
		if list, err := restored.Accounts(); err != nil || len(list) != 1 || list[0].Secret != aliceSecret {
			t.Errorf("the snapshot has %+v, %v", list, err)
		}
	})
}
