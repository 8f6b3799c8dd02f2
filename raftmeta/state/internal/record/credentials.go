package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Token is a join token. It remembers the keys that have used it, so that repeating a request does
// not consume another use.
type Token struct {
	Secret  fs.TokenHash
	Role    string
	Expires fs.Time
	Uses    int // left
	Keys    []fs.TokenHash
	Maker   string // see command.PutToken
}

func (r *Token) wire(c *wire.Coder) {
	command.WireTokenHash(c, &r.Secret)
	c.String(&r.Role)
	wire.Int(c, &r.Expires)
	wire.Int(c, &r.Uses)
	wire.Slice(c, &r.Keys, command.WireTokenHash)
	wire.Required(c, 1, &r.Maker, (*wire.Coder).String)
}

// Login is an account with which users log in over HTTP (fs.Account), without its name. In this
// package, an account is that of a quota.
type Login struct{ fs.Account }

func (r *Login) wire(c *wire.Coder) {
	command.WireAccount(c, &r.Account)
	wire.Required(c, 1, &r.CertificatesFrom, wire.Int)
}

func Logins(r Reader) (list []fs.Account, err error) {
	err = List(r, KeyLogin, nil, func(key []byte, l *Login) bool {
		l.Name = string(key[1:])
		list = append(list, l.Account)
		return true
	})
	return list, err
}

// LastRemoval is the latest time at which any login was removed or has expired. One time for all
// names keeps the state bounded.
type LastRemoval struct{ Time fs.Time }

func (r *LastRemoval) wire(c *wire.Coder) { wire.Int(c, &r.Time) }

// RevokedCertificate is the record of a name whose certificates are revoked.
type RevokedCertificate struct{ Time fs.Time }

func (r *RevokedCertificate) wire(c *wire.Coder) { wire.Int(c, &r.Time) }

func RevokedCertificates(r Reader) (list []fs.RevokedCertificate, err error) {
	err = List(r, KeyRevoked, nil, func(key []byte, at *RevokedCertificate) bool {
		list = append(list, fs.RevokedCertificate{Name: string(key[1:]), Time: at.Time})
		return true
	})
	return list, err
}
