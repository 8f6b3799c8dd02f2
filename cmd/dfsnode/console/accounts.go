package console

import (
	"context"

	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// accountView is an account, as "dfs account ls" shows it.
type accountView struct {
	Name      string
	User      string // for people
	Directory treePath
	ReadOnly  bool
	Expires   fs.Time // 0: never
}

func (c *Console) accounts(ctx context.Context) ([]accountView, error) {
	accounts, err := manage.ListAccounts(ctx, c.cfg.Cluster)
	list := []accountView{}
	for i := range accounts {
		a := &accounts[i]
		list = append(list, accountView{a.Name, manage.UserOf(a), treePath(a.Directory), a.ReadOnly, a.Expires})
	}
	return list, err
}

// newAccount has the fields of manage.NewAccount.
type newAccount struct {
	Name, User string
	Directory  treePath
	ReadOnly   bool
	Days       int
}

func (c *Console) addAccount(ctx context.Context, r *newAccount) (outcome, error) {
	dir, err := fs.ParseSubtree(string(r.Directory))
	if err != nil {
		return outcome{}, err
	}
	wanted := manage.NewAccount{Name: r.Name, User: r.User, Directory: dir, ReadOnly: r.ReadOnly, Days: r.Days}
	a, err := wanted.Account("")
	if err != nil {
		return outcome{}, err
	}
	if err := manage.AddAccount(ctx, c.cfg.Cluster, a); err != nil {
		return outcome{}, err
	}
	return outcome{Secret: string(a.Secret), Warnings: manage.AccountWarnings(ctx, c.cfg.Cluster, &a)}, nil
}

// named is a request about the account or snapshot with this name.
type named struct{ Name string }

func (c *Console) resetAccount(ctx context.Context, r *named) (outcome, error) {
	secret, err := manage.ResetAccount(ctx, c.cfg.Cluster, r.Name)
	return outcome{Secret: string(secret)}, err
}

func (c *Console) removeAccount(ctx context.Context, r *named) (done outcome, err error) {
	warning, err := manage.RemoveAccount(ctx, c.cfg.Cluster, r.Name)
	if warning != "" {
		done.Warnings = []string{warning}
	}
	return done, err
}
