package state_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

const aliceSecret = "alice-has-a-secret-here"

func putAccount(change func(*fs.Account)) *command.PutAccount {
	m := &command.PutAccount{Account: fs.Account{Name: "alice", Secret: aliceSecret, Directory: "/users", UID: 7, GID: 8,
		Groups: []uint32{8, 9}, Expires: 100}, Now: 1}
	change(&m.Account)
	return m
}

func same(*fs.Account) {}

func TestAccount_KeepsItsRightsWhenItGetsANewSecret(t *testing.T) {
	c := newCluster(t)
	c.do(putAccount(same))
	c.do(putAccount(same)) // the command is repeated
	c.do(&command.ResetAccount{Name: "alice", Secret: "another-secret-of-alice"})
	list, err := c.view().Accounts()
	want := fmt.Sprint([]fs.Account{putAccount(same).Account})
	if err != nil || fmt.Sprint(list) != want || list[0].Secret != "another-secret-of-alice" {
		t.Errorf("the accounts are %+v (%v), want %s", list, err, want)
	}
	if strings.Contains(fmt.Sprintf("%v %+v %#v", list, list, list), "another") {
		t.Error("the secret is printed")
	}
	c.do(&command.RemoveAccount{Name: "alice"})
	for _, m := range []command.Command{&command.RemoveAccount{Name: "alice"}, &command.ResetAccount{Name: "alice",
		Secret: aliceSecret}} {
		if a := c.send(m); a.Err != fs.CodeNotExist {
			t.Errorf("%T of a removed account: %+v", m, a)
		}
	}
}

func TestPutAccount_RefusesInvalidAccounts(t *testing.T) {
	c := newCluster(t)
	for name, change := range map[string]func(*fs.Account){
		"no name":          func(a *fs.Account) { a.Name = "" },
		"long name":        func(a *fs.Account) { a.Name = strings.Repeat("n", fs.AccountNameMax+1) },
		"colon":            func(a *fs.Account) { a.Name = "a:b" },
		"dot first":        func(a *fs.Account) { a.Name = ".a" },
		"short secret":     func(a *fs.Account) { a.Secret = a.Secret[:fs.SecretMin-1] },
		"relative":         func(a *fs.Account) { a.Directory = "users" },
		"root with a name": func(a *fs.Account) { a.Directory = "/" },
		"many groups":      func(a *fs.Account) { a.Groups = make([]uint32, fs.AccountGroupsMax+1) },
		"expired":          func(a *fs.Account) { a.Expires = 1 },
	} {
		if a := c.send(putAccount(change)); a.Err != fs.CodeInvalid {
			t.Errorf("%s: %+v", name, a)
		}
	}
	c.do(putAccount(same))
	if a := c.send(putAccount(func(a *fs.Account) { a.Root = true })); a.Err != fs.CodeExist {
		t.Errorf("the same account with other rights: %+v", a)
	}
	if a := c.send(&command.ResetAccount{Name: "alice", Secret: "short"}); a.Err != fs.CodeInvalid {
		t.Errorf("a new secret that is short: %+v", a)
	}
}

func TestAccounts_AreLimitedAndExpiredOnesAreDeleted(t *testing.T) {
	c := newCluster(t)
	put := func(n int, now fs.Time) fs.Code {
		m := putAccount(func(a *fs.Account) { a.Name = fmt.Sprint("a", n) })
		if m.Now = now; now > 1 {
			m.Account.Expires = 0
		}
		return c.send(m).Err
	}
	for n := range fs.AccountsMax {
		if code := put(n, 1); code != fs.CodeOK {
			t.Fatalf("account %d: %v", n, code)
		}
	}
	if code := put(fs.AccountsMax, 99); code != fs.CodeBusy {
		t.Errorf("more accounts than allowed: %v", fs.FromCode(code))
	}
	if code := put(fs.AccountsMax, 100); code != fs.CodeOK {
		t.Errorf("a new account after the others have expired: %v", fs.FromCode(code))
	}
	if list, err := c.view().Accounts(); err != nil || len(list) != 1 {
		t.Errorf("%d accounts are left (%v), want 1", len(list), err)
	}
}

func TestWithoutAccounts_HidesOnlyTheAccounts(t *testing.T) {
	c := newCluster(t)
	c.do(putToken(1, 100, 1))
	c.do(putAccount(same))
	v := state.NewView(state.WithoutAccounts(c.kv))
	accounts, err := v.Accounts()
	tokens, failed := v.Tokens()
	if err != nil || failed != nil || len(accounts) != 0 || len(tokens) != 1 {
		t.Errorf("%d accounts, %d tokens, %v, %v", len(accounts), len(tokens), err, failed)
	}
}

func TestWithoutAccounts_HidesTheReceiversOfAlerts(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelAlerts})
	c.do(&command.PutDocument{Document: fs.Document{Name: fs.DocumentReceivers, Content: "a password"}})
	hasIt := func(r state.Reader) (has bool) {
		must.Succeed(t, r.Scan([]byte{0}, []byte{255}, func(_, value []byte) bool {
			has = bytes.Contains(value, []byte("a password"))
			return !has
		}))
		return has
	}
	if !hasIt(c.kv) || hasIt(state.WithoutAccounts(c.kv)) {
		t.Error("the password should be in the state, and not in its copy")
	}
}

func TestNewAccount_KnowsWhenTheLastOneWasRemovedOrHasExpired(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelAccountRemovals})
	add := func(now, want fs.Time) {
		t.Helper()
		m := putAccount(func(a *fs.Account) { a.Expires = now + 100 })
		m.Now = now
		c.do(m)
		c.do(m) // the command is repeated
		if list, err := c.view().Accounts(); err != nil || len(list) != 1 || list[0].CertificatesFrom != want {
			t.Fatalf("the accounts are %+v (%v), want one with certificates from %d", list, err, want)
		}
	}
	add(1, 0)
	c.do(&command.RemoveAccountAt{Name: "alice", Now: 5})
	add(10, 5)
	add(200, 110)
}
