package calls

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// PutAccount implements fs.Accounts.
func (a *Admin) PutAccount(ctx context.Context, account fs.Account) error {
	_, err := a.node.Change(ctx, &command.PutAccount{Account: account, Now: fs.TimeOf(time.Now())})
	return describe("add account", account.Name, err)
}

// ResetAccount implements fs.Accounts.
func (a *Admin) ResetAccount(ctx context.Context, name string, secret fs.Secret) error {
	_, err := a.node.Change(ctx, &command.ResetAccount{Name: name, Secret: secret})
	return describe("reset account", name, err)
}

// RemoveAccount implements fs.Accounts. A later account with the same name refuses certificates
// that were issued before the removal, but X.509 has only whole seconds. So RemoveAccount rounds
// the time of the removal up to a whole second, and returns only when that time has come.
func (a *Admin) RemoveAccount(ctx context.Context, name string) error {
	at := time.Now().Truncate(time.Second).Add(time.Second)
	_, err := a.node.Change(ctx, &command.RemoveAccountAt{Name: name, Now: fs.TimeOf(at)})
	if err == nil {
		_ = retry.Sleep(ctx, time.Until(at)) // the account is gone, even if the caller leaves
	}
	if errors.Is(err, fs.ErrNotSupported) { // some nodes still run an older version
		_, err = a.node.Change(ctx, &command.RemoveAccount{Name: name})
	}
	return describe("remove account", name, err)
}

// Accounts implements fs.Accounts.
func (a *Admin) Accounts(ctx context.Context) ([]fs.Account, error) {
	list, err := a.accounts(ctx)
	for i := range list {
		list[i].Secret = ""
	}
	return list, err
}

// AccountSecrets implements fs.Accounts. An account may have more rights than a restricted
// certificate, so the holder of such a certificate must not learn its secret.
func (a *Admin) AccountSecrets(ctx context.Context) ([]fs.Account, error) {
	if fs.CallerOf(ctx).Owner.Scope != (fs.Scope{}) {
		return nil, fmt.Errorf("list the secrets of accounts: the certificate is restricted to a subtree, to "+
			"users or to reading: %w", fs.ErrAccess)
	}
	if err := a.checkGateway(ctx); err != nil {
		return nil, fmt.Errorf("list the secrets of accounts: %w", err)
	}
	return a.accounts(ctx)
}

func (a *Admin) accounts(ctx context.Context) ([]fs.Account, error) {
	list, err := ask(ctx, &a.node, state.View.Accounts)
	now := fs.TimeOf(time.Now())
	return slices.DeleteFunc(list, func(a fs.Account) bool { return a.Expires != 0 && a.Expires <= now }), err
}

// PutToken implements fs.JoinTokens.
func (a *Admin) PutToken(ctx context.Context, t fs.JoinToken, secret fs.TokenHash) error {
	if err := a.checkNoMirror(ctx); err != nil {
		return err
	}
	put := &command.PutToken{Token: t, Secret: secret, Now: fs.TimeOf(time.Now()), Maker: fs.OperatorOf(ctx).Certificate}
	_, err := a.node.Change(ctx, put)
	if errors.Is(err, fs.ErrNotSupported) { // a rolling upgrade is under way
		put.Maker = ""
		_, err = a.node.Change(ctx, put)
	}
	return describe("record join token", t.ID, err)
}

// RevokeToken implements fs.JoinTokens.
func (a *Admin) RevokeToken(ctx context.Context, id string) error {
	_, err := a.node.Change(ctx, &command.RevokeToken{ID: id})
	return describe("revoke join token", id, err)
}

// RedeemToken implements fs.JoinTokens.
func (a *Admin) RedeemToken(ctx context.Context, r fs.Redemption) error {
	if err := a.checkNoMirror(ctx); err != nil {
		return err
	}
	_, err := a.node.Change(ctx, &command.RedeemToken{Redemption: r, Now: fs.TimeOf(time.Now())})
	return describe("redeem join token", r.ID, err)
}

// checkNoMirror keeps a mirror from admitting machines. Its source may have the same authority, and
// would then accept them, although the mirror learns of revocations only later.
func (a *Admin) checkNoMirror(ctx context.Context) error {
	m, err := ask(ctx, &a.node, state.View.Mirror)
	if err == nil && m.Active() {
		return fmt.Errorf(`a mirror takes no join tokens until it is promoted; make the certificate with "dfs ca issue": %w`,
			fs.ErrInvalid)
	}
	return err
}

// Tokens implements fs.JoinTokens.
func (a *Admin) Tokens(ctx context.Context) ([]fs.JoinToken, error) {
	list, err := ask(ctx, &a.node, state.View.Tokens)
	now := fs.TimeOf(time.Now())
	return slices.DeleteFunc(list, func(t fs.JoinToken) bool { return t.Expires <= now }), err
}

// RestoreCertificate implements fs.Certificates.
func (a *Admin) RestoreCertificate(ctx context.Context, name string) error {
	_, err := a.node.Change(ctx, &command.RestoreCertificate{Name: name})
	return describe("restore the certificates named", name, err)
}

// RevokedCertificates implements fs.Certificates.
func (a *Admin) RevokedCertificates(ctx context.Context) ([]fs.RevokedCertificate, error) {
	return ask(ctx, &a.node, state.View.RevokedCertificates)
}

// describe adds to an error what was attempted.
func describe(what, name string, err error) error {
	if err != nil {
		return fmt.Errorf("%s %q: %w", what, name, err)
	}
	return nil
}
