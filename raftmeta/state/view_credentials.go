package state

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Tokens returns the join tokens by id. It includes expired tokens that have not been deleted yet.
func (v clusterView) Tokens() (list []fs.JoinToken, err error) {
	err = record.List(v.r, record.KeyToken, nil, func(key []byte, t *record.Token) bool {
		list = append(list, fs.JoinToken{ID: string(key[1:]), Role: t.Role, Expires: t.Expires, Uses: t.Uses})
		return true
	})
	return list, err
}

// Accounts returns the accounts by name, with their secrets. It includes expired accounts that have
// not been deleted yet.
func (v clusterView) Accounts() ([]fs.Account, error) { return record.Logins(v.r) }

// RevokedCertificates returns the revoked names of certificates.
func (v clusterView) RevokedCertificates() ([]fs.RevokedCertificate, error) {
	return record.RevokedCertificates(v.r)
}

// KnownCertificates returns the certificates that the cluster has issued or accepted.
func (v clusterView) KnownCertificates() ([]fs.KnownCertificate, error) {
	return record.KnownCertificates(v.r)
}

// Gateways returns the names of the machines that get the secrets of accounts.
func (v clusterView) Gateways() ([]string, error) { return record.Gateways(v.r) }

// WithoutAccounts returns a reader that leaves out the accounts and the documents, for copies of the
// state that must not contain their secrets.
func WithoutAccounts(r Reader) Reader { return withoutLogins{r} }

type withoutLogins struct{ Reader }

func (r withoutLogins) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return r.Reader.Scan(from, to, func(key, value []byte) bool {
		return key[0] == record.KeyLogin || bytes.HasPrefix(key, []byte(record.KeyDocument)) || fn(key, value)
	})
}
