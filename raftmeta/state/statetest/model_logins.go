package statetest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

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
