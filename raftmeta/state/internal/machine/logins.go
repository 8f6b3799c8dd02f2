package machine

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

func (c *credentials) putLogin(m *command.PutAccount) error {
	if err := m.Account.Validate(); err != nil || m.Account.Expires != 0 && m.Account.Expires <= m.Now {
		return record.Refuse(fs.ErrInvalid)
	}
	left, err := c.expireLogins(m.Now)
	if err != nil {
		return err
	}
	var old record.Login
	key, fresh := record.LoginKey(m.Account.Name), record.Login{Account: m.Account}
	found, err := record.Get(c.KV, key, &old)
	if err != nil {
		return err
	}
	if found {
		if fresh.CertificatesFrom = old.CertificatesFrom; string(record.Encode(&old)) != string(record.Encode(&fresh)) {
			return record.Refuse(fs.ErrExist)
		}
		return nil
	}
	if left >= fs.AccountsMax {
		return record.Refuse(fs.ErrBusy)
	}
	var last record.LastRemoval
	if _, err := record.Get(c.KV, []byte(record.KeyLastRemoval), &last); err != nil {
		return err
	}
	fresh.CertificatesFrom = last.Time
	return c.Put(key, &fresh)
}

// deleteLogin deletes a login that was removed, or has expired, at a time.
func (c *credentials) deleteLogin(name string, at fs.Time) error {
	var last record.LastRemoval
	_, err := record.Get(c.KV, []byte(record.KeyLastRemoval), &last)
	if err == nil && c.n.Level >= record.LevelAccountRemovals && at > last.Time {
		err = c.Put([]byte(record.KeyLastRemoval), &record.LastRemoval{Time: at})
	}
	if err != nil {
		return err
	}
	return c.KV.Delete(record.LoginKey(name))
}

// expireLogins deletes expired logins and returns the number of the others.
func (c *credentials) expireLogins(now fs.Time) (left int, err error) {
	list, err := record.Logins(c.KV)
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

func (c *credentials) resetLogin(m *command.ResetAccount) error {
	var l record.Login
	if err := c.load(record.LoginKey(m.Name), &l); err != nil {
		return err
	}
	l.Name, l.Secret = m.Name, m.Secret
	if l.Validate() != nil {
		return record.Refuse(fs.ErrInvalid)
	}
	return c.Put(record.LoginKey(m.Name), &l)
}

func (c *credentials) removeLogin(name string, at fs.Time) error {
	if err := c.load(record.LoginKey(name), nil); err != nil {
		return err
	}
	return c.deleteLogin(name, at)
}
