package metarpc

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Accounts and revoked certificates: client, server and conversions.

var _ fs.Accounts = (*Client)(nil)

// PutAccount implements fs.Accounts at the leader, like the methods below.
func (c *Client) PutAccount(ctx context.Context, a fs.Account) error {
	return atLeader(ctx, c, "add account", toAccount(a), checkAccount, metapb.ClusterClient.PutAccount, nil)
}

// ResetAccount implements fs.Accounts.
func (c *Client) ResetAccount(ctx context.Context, name string, secret fs.Secret) error {
	req := &metapb.ResetAccountRequest{Name: name, Secret: string(secret)}
	return atLeader(ctx, c, "reset account", req, checkResetAccount, metapb.ClusterClient.ResetAccount, nil)
}

// RemoveAccount implements fs.Accounts.
func (c *Client) RemoveAccount(ctx context.Context, name string) error {
	return removed(atLeader(ctx, c, "remove account", &metapb.AccountName{Name: name}, checkNamed,
		metapb.ClusterClient.RemoveAccount, nil))
}

// Accounts implements fs.Accounts.
func (c *Client) Accounts(ctx context.Context) (list []fs.Account, err error) {
	err = atLeader(ctx, c, "list accounts", &metapb.Empty{}, noCheck, metapb.ClusterClient.Accounts,
		func(rep *metapb.AccountsReply) { list = each(rep.GetAccounts(), fromAccount) })
	return list, err
}

// AccountSecrets implements fs.Accounts.
func (c *Client) AccountSecrets(ctx context.Context) (list []fs.Account, err error) {
	err = atLeader(ctx, c, "list the secrets of accounts", &metapb.Empty{}, noCheck, metapb.ClusterClient.AccountSecrets,
		func(rep *metapb.AccountsReply) { list = each(rep.GetAccounts(), fromAccount) })
	return list, err
}

// PutAccount implements metapb.ClusterServer, like the methods below.
func (s *clusterServer) PutAccount(ctx context.Context, r *metapb.Account) (*metapb.Empty, error) {
	return s.change(ctx, checkAccount(r), s.to.Accounts != nil, "accounts", func() error {
		return s.to.Accounts.PutAccount(ctx, fromAccount(r))
	})
}

func (s *clusterServer) ResetAccount(ctx context.Context, r *metapb.ResetAccountRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkResetAccount(r), s.to.Accounts != nil, "accounts", func() error {
		return s.to.Accounts.ResetAccount(ctx, r.GetName(), fs.Secret(r.GetSecret()))
	})
}

func (s *clusterServer) RemoveAccount(ctx context.Context, r *metapb.AccountName) (*metapb.Empty, error) {
	return s.change(ctx, checkNamed(r), s.to.Accounts != nil, "accounts", func() error {
		return s.to.Accounts.RemoveAccount(ctx, r.GetName())
	})
}

func (s *clusterServer) Accounts(ctx context.Context, r *metapb.Empty) (*metapb.AccountsReply, error) {
	return query(ctx, s, nil, s.to.Accounts != nil, "accounts", func() ([]fs.Account, error) {
		return s.to.Accounts.Accounts(ctx)
	}, toAccounts)
}

func (s *clusterServer) AccountSecrets(ctx context.Context, r *metapb.Empty) (*metapb.AccountsReply, error) {
	return query(ctx, s, nil, s.to.Accounts != nil, "accounts", func() ([]fs.Account, error) {
		return s.to.Accounts.AccountSecrets(ctx)
	}, toAccounts)
}

func toAccounts(list []fs.Account) *metapb.AccountsReply {
	return &metapb.AccountsReply{Accounts: each(list, toAccount)}
}

func toAccount(a fs.Account) *metapb.Account {
	return &metapb.Account{Name: a.Name, Secret: string(a.Secret), Directory: []byte(a.Directory), ReadOnly: a.ReadOnly,
		Root: a.Root, Uid: a.UID, Gid: a.GID, Groups: a.Groups, Expires: int64(a.Expires),
		CertificatesFrom: int64(a.CertificatesFrom), User: []byte(a.User)}
}

func fromAccount(a *metapb.Account) fs.Account {
	return fs.Account{Name: a.GetName(), Secret: fs.Secret(a.GetSecret()), Directory: string(a.GetDirectory()),
		ReadOnly: a.GetReadOnly(), Root: a.GetRoot(), UID: a.GetUid(), GID: a.GetGid(), Groups: a.GetGroups(),
		Expires: fs.Time(a.GetExpires()), CertificatesFrom: fs.Time(a.GetCertificatesFrom()), User: string(a.GetUser())}
}

func checkAccount(r *metapb.Account) error {
	if err := checkNamed(r); err != nil {
		return err
	}
	a := fromAccount(r)
	if err := a.Validate(); err != nil {
		return invalid("account %q: its secret, directory, number of groups or expiry is out of range: %v", a.Name, err)
	}
	return nil
}

func checkResetAccount(r *metapb.ResetAccountRequest) error {
	if n := len(r.GetSecret()); n < fs.SecretMin || n > fs.SecretMax {
		return invalid("account %q: the secret has %d bytes, want %d … %d", r.GetName(), n, fs.SecretMin, fs.SecretMax)
	}
	return checkNamed(r)
}

// checkNamed checks the name of an account or a certificate.
func checkNamed[R interface{ GetName() string }](r R) error {
	if name := r.GetName(); !fs.ValidName(name) {
		return invalid("the name %.80q: want letters, digits, '.', '_' and '-', %d at most, "+
			"and first a letter or a digit", name, fs.AccountNameMax)
	}
	return nil
}

var _ fs.Certificates = (*Client)(nil)
