package manage

import (
	"context"
	"errors"
	"testing"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/test/must"
)

func TestNewAccount_IsRootOnlyIfTheOperatorSaysSo(t *testing.T) {
	for wanted, user := range map[NewAccount]string{
		{Name: "nobody"}: "nobody", {Name: "app", User: "nobody"}: "nobody", {Name: "app", User: "3999999"}: "3999999",
		{Name: "app", User: "root"}: "root", {Name: "app", User: "0"}: "root",
		{Name: "no-such-user"}: "", {Name: "root"}: "", {Name: "0"}: "", {Name: "65534"}: "", {Name: "nobody", User: "no-such-user"}: "",
	} {
		a, err := wanted.Account("--")
		if user == "" && !errors.Is(err, fs.ErrInvalid) || user != "" && (err != nil || UserOf(&a) != user) {
			t.Errorf("%+v: %+v, %v; want the user %q", wanted, a, err, user)
		}
	}
}

// upgrading is a cluster whose feature level does not allow the name of a user yet.
type upgrading struct {
	otherCalls
	stored fs.Account
}

type otherCalls interface{ fs.Accounts }

func (c *upgrading) PutAccount(_ context.Context, a fs.Account) error {
	if a.User != "" {
		return fs.ErrNotSupported
	}
	c.stored = a
	return nil
}

func TestAccount_AddedDuringAnUpgradeKeepsItsUser(t *testing.T) {
	for name, user := range map[string]string{"root": "root", "nobody": "65534"} {
		c, wanted := &upgrading{}, NewAccount{Name: "app", User: name}
		must.Succeed(t, AddAccount(t.Context(), c, must.Get(wanted.Account("--"))))
		if a := access.WithoutImpliedRoot(c.stored); UserOf(&a) != user {
			t.Errorf("--user %s gives %+v", name, a)
		}
	}
}
