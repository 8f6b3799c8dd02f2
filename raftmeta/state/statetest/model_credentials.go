package statetest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// token is a join token with the keys that have used it.
type token struct {
	command.PutToken
	users map[fs.TokenHash]bool
}

func (m *Model) putToken(c *command.PutToken) fs.Code {
	if len(c.Token.ID) != fs.TokenIDBytes || c.Token.Role == "" || c.Token.Uses < 1 || c.Token.Uses > fs.TokenUsesMax ||
		c.Token.Expires <= c.Now || c.Token.Expires > c.Now+fs.TokenLifeMax {
		return fs.CodeInvalid
	}
	if _, revoked := m.revoked[strings.TrimSuffix(c.Maker, "-admin")]; revoked {
		return fs.CodePermission
	}
	alive := m.unexpired(c.Now)
	if old := alive[c.Token.ID]; old != nil && (old.Token != c.Token || old.Secret != c.Secret) {
		return fs.CodeExist
	} else if old == nil && len(alive) >= fs.TokensMax {
		return fs.CodeBusy
	} else if old == nil {
		alive[c.Token.ID] = &token{*c, map[fs.TokenHash]bool{}}
	}
	m.tokens = alive
	return fs.CodeOK
}

func (m *Model) unexpired(now fs.Time) map[string]*token {
	alive := maps.Clone(m.tokens)
	maps.DeleteFunc(alive, func(_ string, t *token) bool { return now >= t.Token.Expires })
	return alive
}

func (m *Model) redeemToken(c *command.RedeemToken) fs.Code {
	alive := m.unexpired(c.Now)
	t := alive[c.ID]
	switch {
	case t == nil:
		return fs.CodeNotExist
	case t.Secret != c.Secret, t.Token.Role != c.Role:
		return fs.CodePermission
	case !t.users[c.Key] && len(t.users) == t.Token.Uses:
		return fs.CodeQuota
	}
	t.users[c.Key] = true
	m.tokens = alive
	return fs.CodeOK
}

func (m *Model) compareTokens(v state.View) error {
	got, err := v.Tokens()
	if err != nil {
		return err
	}
	var want []fs.JoinToken
	for _, id := range slices.Sorted(maps.Keys(m.tokens)) {
		t := m.tokens[id].Token
		t.Uses -= len(m.tokens[id].users)
		want = append(want, t)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("join tokens %+v, in the model %+v", got, want)
	}
	return nil
}

// token returns a command about one of a few join tokens.
func (g *Generator) token() command.Command {
	id := fmt.Sprintf("%016d", g.choose(3))
	secret, role := fs.TokenHash{byte(g.choose(6) / 5)}, []string{"a", "a", "a", "a", "b"}[g.choose(5)]
	switch g.choose(6) {
	case 0:
		return &command.RevokeToken{ID: id}
	case 1, 2:
		put := &command.PutToken{Token: fs.JoinToken{ID: id, Role: role, Expires: g.now + fs.Time(g.choose(60)),
			Uses: g.choose(3)}, Secret: secret, Now: g.tick()}
		if g.level >= state.LevelMachines {
			put.Maker = []string{"n", "n-admin", "other"}[g.step%3]
		}
		return put
	}
	return &command.RedeemToken{Redemption: fs.Redemption{ID: id, Secret: secret, Role: role,
		Key: fs.TokenHash{byte(g.choose(4))}}, Now: g.tick()}
}

const secret fs.Secret = "abcdefghijklmnopqrstuvwxyz"

func (m *Model) putAccount(c *command.PutAccount) fs.Code {
	a := c.Account
	if a.Name == "" || a.Expires != 0 && a.Expires <= c.Now {
		return fs.CodeInvalid
	}
	alive := maps.Clone(m.accounts)
	maps.DeleteFunc(alive, func(_ string, a fs.Account) bool { return a.Expires != 0 && a.Expires <= c.Now })
	old, exists := alive[a.Name]
	if a.CertificatesFrom = old.CertificatesFrom; exists && !reflect.DeepEqual(old, a) {
		return fs.CodeExist
	}
	for name, other := range m.accounts {
		if _, ok := alive[name]; !ok {
			m.removeAccount(name, other.Expires)
		}
	}
	if !exists {
		a.CertificatesFrom = m.lastRemoval
	}
	alive[a.Name] = a
	m.accounts = alive
	return fs.CodeOK
}

func (m *Model) removeAccount(name string, at fs.Time) {
	delete(m.accounts, name)
	if m.level >= state.LevelAccountRemovals {
		m.lastRemoval = max(m.lastRemoval, at)
	}
}

func (m *Model) changeAccount(name string, change func(fs.Account)) fs.Code {
	a, ok := m.accounts[name]
	if !ok {
		return fs.CodeNotExist
	}
	change(a)
	return fs.CodeOK
}

func (m *Model) compareAccounts(v state.View) error {
	got, err := v.Accounts()
	if err != nil {
		return err
	}
	want := slices.SortedFunc(maps.Values(m.accounts), func(a, b fs.Account) int { return cmp.Compare(a.Name, b.Name) })
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("accounts %+v, in the model %+v", got, want)
	}
	revoked, err := v.RevokedCertificates()
	if err != nil {
		return err
	}
	for _, r := range revoked {
		if m.revoked[r.Name] != r.Time {
			return fmt.Errorf("the name %s was revoked at %d, in the model at %d", r.Name, r.Time, m.revoked[r.Name])
		}
	}
	if len(revoked) != len(m.revoked) {
		return fmt.Errorf("revoked names %+v, in the model %+v", revoked, m.revoked)
	}
	return nil
}

// account returns a command about one of a few accounts, or about certificates.
func (g *Generator) account() command.Command {
	switch g.choose(10) {
	case 0: // all certificates in open have this name
		return &command.RevokeCertificate{Name: "n", Time: g.tick()}
	case 1, 2, 3:
		return &command.RestoreCertificate{Name: "n"}
	}
	name := []string{"a", "b", "c", ""}[g.choose(4)]
	switch g.choose(4) {
	case 0:
		if g.choose(2) == 0 {
			return &command.RemoveAccountAt{Name: name, Now: g.tick()}
		}
		return &command.RemoveAccount{Name: name}
	case 1:
		return &command.ResetAccount{Name: name, Secret: secret[:20+g.choose(3)]}
	}
	a := fs.Account{Name: name, Secret: secret[:20+g.choose(2)], ReadOnly: g.choose(2) == 0}
	if g.choose(2) == 0 {
		a.Expires = g.now + fs.Time(g.choose(60))
	}
	return &command.PutAccount{Account: a, Now: g.tick()}
}
