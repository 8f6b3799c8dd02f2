package machine

import (
	"crypto/subtle"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// credentials keeps the join tokens and the accounts for HTTP.
type credentials struct{ *env }

func (c *credentials) putToken(m *command.PutToken) error {
	t := m.Token
	if len(t.ID) != fs.TokenIDBytes || t.Role == "" || len(t.Role) > fs.TokenWordMax || t.Uses < 1 || t.Uses > fs.TokenUsesMax ||
		t.Expires <= m.Now || t.Expires-m.Now > fs.TokenLifeMax {
		return record.Refuse(fs.ErrInvalid)
	}
	if err := c.checkMaker(m.Maker); err != nil {
		return err
	}
	left, err := c.expireTokens(m.Now)
	if err != nil {
		return err
	}
	fresh := record.Token{Secret: m.Secret, Role: t.Role, Expires: t.Expires, Uses: t.Uses, Maker: m.Maker}
	var old record.Token
	found, err := record.Get(c.KV, record.TokenKey(t.ID), &old)
	switch {
	case err != nil:
		return err
	case found && (old.Secret != fresh.Secret || old.Role != fresh.Role || old.Expires != fresh.Expires ||
		old.Uses+len(old.Keys) != fresh.Uses):
		return record.Refuse(fs.ErrExist)
	case found:
		return nil
	case left >= fs.TokensMax:
		return record.Refuse(fs.ErrBusy)
	}
	return c.Put(record.TokenKey(t.ID), &fresh)
}

// checkMaker refuses an operator who was revoked while the command was on its way.
func (c *credentials) checkMaker(maker string) error {
	list, err := record.RevokedCertificates(c.KV)
	if err == nil && slices.ContainsFunc(list, func(r fs.RevokedCertificate) bool { return revokesOperator(r.Name, maker) }) {
		err = record.Refuse(fs.ErrPermission)
	}
	return err
}

// revokesOperator reports whether revoking a name also revokes an operator's certificate. For example,
// revoking "ops" revokes the certificates "ops" and "ops-admin".
func revokesOperator(revoked, operator string) bool {
	return operator == revoked || fs.MachineOf(operator, "admin") == revoked
}

// revokeTokens deletes the tokens of the operators whom a revoked name covers.
func (c *credentials) revokeTokens(revoked string) error {
	_, err := c.deleteTokens(func(t *record.Token) bool { return revokesOperator(revoked, t.Maker) })
	return err
}

// expireTokens deletes expired tokens and returns the number of the others.
func (c *credentials) expireTokens(now fs.Time) (left int, err error) {
	return c.deleteTokens(func(t *record.Token) bool { return t.Expires <= now })
}

func (c *credentials) deleteTokens(isOver func(*record.Token) bool) (left int, err error) {
	var over [][]byte
	err = record.List(c.KV, record.KeyToken, nil, func(key []byte, t *record.Token) bool {
		if isOver(t) {
			over = append(over, slices.Clone(key))
		} else {
			left++
		}
		return true
	})
	for _, key := range over {
		if err == nil {
			err = c.KV.Delete(key)
		}
	}
	return left, err
}

func (c *credentials) redeemToken(m *command.RedeemToken) error {
	if _, err := c.expireTokens(m.Now); err != nil {
		return err
	}
	var t record.Token
	switch err := c.load(record.TokenKey(m.ID), &t); {
	case err != nil:
		return err
	case subtle.ConstantTimeCompare(t.Secret[:], m.Secret[:]) != 1 || t.Role != m.Role:
		return record.Refuse(fs.ErrPermission)
	case slices.Contains(t.Keys, m.Key):
		return nil
	case t.Uses == 0:
		return record.Refuse(fs.ErrQuota)
	}
	t.Uses--
	t.Keys = append(t.Keys, m.Key)
	return c.Put(record.TokenKey(m.ID), &t)
}
