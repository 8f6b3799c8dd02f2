package state

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// login is an account with which users log in over HTTP (fs.Account), without its name. In this
// package, an account is that of a quota.
type login struct{ fs.Account }

func (r *login) wire(c *wire.Coder) {
	command.WireAccount(c, &r.Account)
	if c.Decoding() && c.Left() > 0 || r.CertificatesFrom != 0 {
		if wire.Int(c, &r.CertificatesFrom); r.CertificatesFrom == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

func (r *login) version() byte {
	if r.CertificatesFrom != 0 {
		return 2
	}
	return recordVersion
}

// lastRemoval is the latest time at which any login was removed or has expired. One time for all
// names keeps the state bounded.
type lastRemoval struct{ time fs.Time }

func (r *lastRemoval) wire(c *wire.Coder) { wire.Int(c, &r.time) }

func (c *change) putLogin(m *command.PutAccount) error {
	if err := m.Account.Validate(); err != nil || m.Account.Expires != 0 && m.Account.Expires <= m.Now {
		return refuse(fs.ErrInvalid)
	}
	left, err := c.expireLogins(m.Now)
	if err != nil {
		return err
	}
	var old login
	key, fresh := loginKey(m.Account.Name), login{m.Account}
	found, err := get(c.kv, key, &old)
	if err != nil {
		return err
	}
	if found {
		if fresh.CertificatesFrom = old.CertificatesFrom; string(encode(&old)) != string(encode(&fresh)) {
			return refuse(fs.ErrExist)
		}
		return nil
	}
	if left >= fs.AccountsMax {
		return refuse(fs.ErrBusy)
	}
	var last lastRemoval
	if _, err := get(c.kv, []byte(keyLastRemoval), &last); err != nil {
		return err
	}
	fresh.CertificatesFrom = last.time
	return c.kv.Set(key, encode(&fresh))
}

// deleteLogin deletes a login that was removed, or has expired, at a time.
func (c *change) deleteLogin(name string, at fs.Time) error {
	var last lastRemoval
	_, err := get(c.kv, []byte(keyLastRemoval), &last)
	if err == nil && c.n.level >= LevelAccountRemovals && at > last.time {
		err = c.kv.Set([]byte(keyLastRemoval), encode(&lastRemoval{at}))
	}
	if err != nil {
		return err
	}
	return c.kv.Delete(loginKey(name))
}

// expireLogins deletes expired logins and returns the number of the others.
func (c *change) expireLogins(now fs.Time) (left int, err error) {
	list, err := logins(c.kv)
	for i := range list {
		switch {
		case list[i].Expires == 0 || list[i].Expires > now:
			left++
		case err == nil:
			err = c.deleteLogin(list[i].Name, list[i].Expires)
		}
	}
	return left, err
}

func (c *change) resetLogin(m *command.ResetAccount) error {
	var l login
	found, err := get(c.kv, loginKey(m.Name), &l)
	if err != nil {
		return err
	}
	if !found {
		return refuse(fs.ErrNotExist)
	}
	l.Name, l.Secret = m.Name, m.Secret
	if l.Validate() != nil {
		return refuse(fs.ErrInvalid)
	}
	return c.kv.Set(loginKey(m.Name), encode(&l))
}

func (c *change) removeLogin(name string, at fs.Time) error {
	found, err := has(c.kv, loginKey(name))
	if err == nil && !found {
		err = refuse(fs.ErrNotExist)
	}
	if err != nil {
		return err
	}
	return c.deleteLogin(name, at)
}

// Accounts returns the accounts by name, with their secrets. It includes expired accounts that have
// not been deleted yet.
func (v View) Accounts() ([]fs.Account, error) { return logins(v.r) }

func logins(r Reader) (list []fs.Account, err error) {
	from := []byte{keyLogin}
	err = scan(r, from, prefixEnd(from), func(key, value []byte) (bool, error) {
		var l login
		err := decode(value, &l)
		l.Name = string(key[1:])
		list = append(list, l.Account)
		return true, err
	})
	return list, err
}

func (a *audit) login(key, value []byte) error {
	var l login
	if err := decode(value, &l); err != nil {
		return err
	}
	if a.logins++; a.logins == fs.AccountsMax+1 {
		a.fault("there are more than %d accounts", fs.AccountsMax)
	}
	l.Name = string(key[1:])
	if l.Validate() != nil {
		a.fault("the account %q is invalid", l.Name)
	}
	return nil
}

// WithoutAccounts returns a reader that leaves out the accounts, for copies of the state that must
// not contain their secrets.
func WithoutAccounts(r Reader) Reader { return withoutLogins{r} }

type withoutLogins struct{ Reader }

// Scan implements [Reader].
func (r withoutLogins) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	return r.Reader.Scan(from, to, func(key, value []byte) bool { return key[0] == keyLogin || fn(key, value) })
}
