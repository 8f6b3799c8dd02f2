package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
)

var _ fs.Accounts = (*Node)(nil)

// PutAccount implements fs.Accounts.
func (n *Node) PutAccount(ctx context.Context, a fs.Account) error {
	_, err := n.change(ctx, &command.PutAccount{Account: a, Now: fs.TimeOf(time.Now())})
	return accountError("add", a.Name, err)
}

// ResetAccount implements fs.Accounts.
func (n *Node) ResetAccount(ctx context.Context, name string, secret fs.Secret) error {
	_, err := n.change(ctx, &command.ResetAccount{Name: name, Secret: secret})
	return accountError("reset", name, err)
}

// RemoveAccount implements fs.Accounts.
func (n *Node) RemoveAccount(ctx context.Context, name string) error {
	_, err := n.change(ctx, &command.RemoveAccountAt{Name: name, Now: fs.TimeOf(time.Now())})
	if errors.Is(err, fs.ErrNotSupported) { // some nodes still run an older version
		_, err = n.change(ctx, &command.RemoveAccount{Name: name})
	}
	return accountError("remove", name, err)
}

func accountError(what, name string, err error) error {
	if err != nil {
		return fmt.Errorf("%s account %q: %w", what, name, err)
	}
	return nil
}

// Accounts implements fs.Accounts.
func (n *Node) Accounts(ctx context.Context) ([]fs.Account, error) {
	list, err := n.accounts(ctx)
	for i := range list {
		list[i].Secret = ""
	}
	return list, err
}

// AccountSecrets implements fs.Accounts. An account may have more rights than a restricted
// certificate, so the holder of such a certificate must not learn its secret.
func (n *Node) AccountSecrets(ctx context.Context) ([]fs.Account, error) {
	if fs.CallerOf(ctx).Owner.Scope != (fs.Scope{}) {
		return nil, fmt.Errorf("list the secrets of accounts: the certificate is restricted to a subtree or to reading: %w", fs.ErrAccess)
	}
	return n.accounts(ctx)
}

func (n *Node) accounts(ctx context.Context) ([]fs.Account, error) {
	ctx, cancel := n.bound(ctx)
	defer cancel()
	list, err := ask(ctx, n, func(s *snapshot) ([]fs.Account, error) { return s.Accounts() })
	now := fs.TimeOf(time.Now())
	return slices.DeleteFunc(list, func(a fs.Account) bool { return a.Expires != 0 && a.Expires <= now }), err
}
