package manage

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// NewAccount is what an operator says about an account to be added.
type NewAccount struct {
	Name      string
	User      string // name or number of a user of this machine; empty: the user with the name Name
	Directory string
	ReadOnly  bool
	Days      int // until it expires; 0: never
}

// daysMax keeps the expiry within the range of fs.Time.
const daysMax = 36_500

// Account checks all fields but Directory, and returns the account with a new secret. Errors put
// prefix before the name of a field: "--" makes that the name of a flag.
func (n *NewAccount) Account(prefix string) (fs.Account, error) {
	a := fs.Account{Name: n.Name, Secret: newSecret(), Directory: n.Directory, ReadOnly: n.ReadOnly}
	if n.Days < 0 || n.Days > daysMax {
		return fs.Account{}, Refuse(fs.ErrInvalid, "%sdays %d: want 1 or more, and at most %d", prefix, n.Days, daysMax)
	}
	if n.Days > 0 {
		a.Expires = fs.TimeOf(time.Now().AddDate(0, 0, n.Days))
	}
	if !fs.ValidName(a.Name) {
		return fs.Account{}, Refuse(fs.ErrInvalid, "the name %q: want letters, digits, '.', '_' and '-', %d at most, "+
			"and first a letter or a digit", a.Name, fs.AccountNameMax)
	}
	u, name, err := n.user(prefix)
	if err != nil {
		return fs.Account{}, err
	}
	if len(u.Groups) > fs.AccountGroupsMax {
		return fs.Account{}, Refuse(fs.ErrInvalid, "user %d is in %d groups; the user of an account may be in %d at most",
			u.UID, len(u.Groups), fs.AccountGroupsMax)
	}
	a.User, a.Root, a.UID, a.GID, a.Groups = name, u.Root, u.UID, u.GID, u.Groups
	return a, nil
}

// user returns the user of the account, and the name by which gateways look the user up. A user who
// is given by number has no such name.
func (n *NewAccount) user(prefix string) (_ access.User, name string, _ error) {
	if n.User == "" {
		u, err := access.OrdinaryUser(n.Name)
		if errors.Is(err, fs.ErrPermission) {
			err = Refuse(fs.ErrInvalid, "%q is not an ordinary user of this machine, so say as whom the account acts: "+
				"%suser NAME, %[2]suser NUMBER, or %[2]suser root", n.Name, prefix)
		}
		return u, n.Name, err
	}
	if len(n.User) > fs.UserNameMax {
		return access.User{}, "", Refuse(fs.ErrInvalid, "%suser: a name has at most %d bytes", prefix, fs.UserNameMax)
	}
	if n.User == "root" || n.User == "0" { // a container may have no user database
		return access.User{Root: true, Groups: []uint32{0}}, "root", nil
	}
	u, err := access.NamedUser(n.User)
	if err != nil {
		return access.User{}, "", Refuse(fs.ErrInvalid, "%suser: %v", prefix, err)
	}
	if _, err := strconv.ParseUint(n.User, 10, 32); err == nil {
		return u, "", nil
	}
	return u, n.User, nil
}

// ListAccounts returns the accounts as the gateways take them, without their secrets.
func ListAccounts(ctx context.Context, c fs.Accounts) ([]fs.Account, error) {
	list, err := c.Accounts(ctx)
	for i := range list {
		list[i] = access.WithoutImpliedRoot(list[i])
	}
	return list, err
}

// UserOf returns the name or the number of the user as whom an account acts.
func UserOf(a *fs.Account) string {
	if a.Root {
		return "root"
	}
	return cmp.Or(a.User, strconv.FormatUint(uint64(a.UID), 10))
}

// secretBytes is the length of a new secret, before it is encoded.
const secretBytes = 20

func newSecret() fs.Secret {
	b := make([]byte, secretBytes)
	_, _ = rand.Read(b) // never fails
	return fs.Secret(hex.EncodeToString(b))
}

// AddAccount adds an account whose name is free.
func AddAccount(ctx context.Context, c fs.Accounts, a fs.Account) error {
	err := c.PutAccount(ctx, a)
	if errors.Is(err, fs.ErrNotSupported) { // during a rolling upgrade; gateways then find the user by number
		a.User = ""
		err = c.PutAccount(ctx, a)
	}
	if errors.Is(err, fs.ErrExist) {
		return Refuse(fs.ErrExist, "there is an account %s already; \"dfs account reset\" gives it a new secret, "+
			"and \"dfs account rm\" removes it", a.Name)
	}
	return err
}

// treeReader is the part of a cluster's client that AccountWarnings needs.
type treeReader interface {
	fs.UsageCounter
	Explain(ctx context.Context, path string) (*fs.Explanation, error)
}

// AccountWarnings says why the requests of an account would fail now.
func AccountWarnings(ctx context.Context, c treeReader, a *fs.Account) []string {
	if a.Directory == "" {
		return nil
	}
	ctx = fs.WithoutSnapshotSizes(ctx)
	e, err := c.Explain(ctx, a.Directory)
	if errors.Is(err, fs.ErrNotExist) { // a mount may have made it a moment ago
		if _, err = c.DiskUsage(ctx, fs.DiskUsageRequest{Path: a.Directory, Flush: true}); err == nil {
			e, err = c.Explain(ctx, a.Directory)
		}
	}
	var fault string
	switch {
	case errors.Is(err, fs.ErrNotExist):
		fault = "does not exist"
	case errors.Is(err, fs.ErrNotDir) || err == nil && !e.Attr.IsDir():
		fault = "is not a directory, or leads through a symlink"
	case err != nil:
		return []string{fmt.Sprintf("cannot check whether the directory %q exists: %v", a.Directory, err)}
	default:
		return nil
	}
	return []string{fmt.Sprintf("%q %s, so all requests of the account %s fail; make the directory, "+
		"or remove the account and add it with another one", a.Directory, fault, a.Name)}
}

// ResetAccount gives an account a new secret, and returns that.
func ResetAccount(ctx context.Context, c fs.Accounts, name string) (fs.Secret, error) {
	secret := newSecret()
	if err := c.ResetAccount(ctx, name, secret); err != nil {
		return "", noAccount(name, err)
	}
	return secret, nil
}

// RemoveAccount removes an account. The warning, if there is one, says what is left to do.
func RemoveAccount(ctx context.Context, c *metarpc.Client, name string) (warning string, err error) {
	s, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	if err := c.RemoveAccount(ctx, name); err != nil {
		return "", noAccount(name, err)
	}
	if s.Level < state.LevelAccountRemovals {
		warning = fmt.Sprintf("at feature level %d, a certificate of this account would work "+
			"for a new one with its name; end it with \"dfs ca revoke %s\"", s.Level, name)
	}
	return warning, nil
}

// noAccount explains fs.ErrNotExist, and returns other errors unchanged.
func noAccount(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return Refuse(fs.ErrNotExist, "there is no account %s; \"dfs account ls\" lists the accounts", name)
	}
	return err
}
