package access

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Account says who sends a request, and which files he may use.
type Account struct {
	Name      string    // of the fs.Account; empty for users of this machine, and for certificates of machines
	Secret    fs.Secret // empty if Name is empty
	Directory string    // as fs.ParseSubtree returns it; the account sees it as the root
	ReadOnly  bool
	User      User
	NoFiles   bool // may see the state of the cluster, but no files
	Squashed  bool // a certificate with an fs.Squash, which may not see the other mounts

	certificate      string  // of a machine, if Name is empty
	certificatesFrom fs.Time // of the fs.Account

	valid func(context.Context) error // returns an error once the fs.Account is removed or changed; nil without one
}

// Consumer returns the account as operators see it in the load of a gateway.
func (a *Account) Consumer() fs.Consumer { return fs.Consumer{UID: a.User.UID, Account: a.label()} }

// Acting returns the context for the account's changes, which the trash and the audit log ascribe to it.
func (a *Account) Acting(ctx context.Context) context.Context {
	return vfs.WithActor(ctx, fs.Actor{Known: true, UID: a.User.UID, Account: a.label(), Process: fs.GatewayProcess})
}

func (a *Account) label() string {
	if a.certificate == "" {
		return a.Name
	}
	return "certificate " + a.certificate[:min(len(a.certificate), fs.AccountNameMax)]
}

// Tree returns the files of the account. ErrNotExist, ErrNotDir: its directory is missing.
func (a *Account) Tree(ctx context.Context, f *vfs.FS) (*Tree, error) {
	t := &Tree{FS: f, User: a.User, Root: f.Root(), ReadOnly: a.ReadOnly, valid: a.valid}
	if a.Directory == "" {
		return t, nil
	}
	// No symlinks are followed: other users may be able to create them on the way.
	for name := range strings.SplitSeq(a.Directory[1:], "/") {
		x, err := f.Lookup(ctx, t.Root, name)
		if err == nil && !x.IsDir() {
			err = fs.ErrNotDir
		}
		if err != nil {
			return nil, fmt.Errorf("%s, the directory of the account %s: %w", a.Directory, a.Name, err)
		}
		t.Root = x.Ino
	}
	return t, nil
}

// Accounts knows the accounts of the cluster. It asks the cluster again when a request comes and
// its list is older than a second. So a removed account can send no request after that time. If the
// cluster does not respond, nobody can log in.
type Accounts struct {
	source func(context.Context) ([]fs.Account, error)

	lock     chan struct{} // capacity 1; held while the fields below are used
	asked    time.Time     // when the cluster was asked for the list
	byName   map[string]*fs.Account
	bySecret map[[sha256.Size]byte]*fs.Account
	err      error // why there is no list
}

const (
	accountsAge  = time.Second      // of the list, at most
	accountsWait = 10 * time.Second // for the cluster's reply
)

// NewAccounts returns the accounts that source lists, which is fs.Accounts.AccountSecrets of a node.
func NewAccounts(source func(context.Context) ([]fs.Account, error)) *Accounts {
	return &Accounts{source: source, lock: make(chan struct{}, 1)}
}

// Find returns the account with a name; nil if there is none.
func (a *Accounts) Find(ctx context.Context, name string) (*Account, error) {
	return a.find(ctx, func() *fs.Account { return a.byName[name] })
}

// findSecret returns the account with a secret; nil if there is none.
func (a *Accounts) findSecret(ctx context.Context, secret string) (*Account, error) {
	return a.find(ctx, func() *fs.Account { return a.bySecret[sha256.Sum256([]byte(secret))] })
}

func (a *Accounts) find(ctx context.Context, get func() *fs.Account) (*Account, error) {
	if a == nil {
		return nil, nil
	}
	now := time.Now()
	select {
	case a.lock <- struct{}{}:
		defer func() { <-a.lock }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", fs.ErrUnavailable, ctx.Err())
	}
	if now.Sub(a.asked) >= accountsAge { // several requests that wait use the same reply
		a.ask(ctx)
	}
	found := get()
	if a.err != nil || found == nil {
		return nil, a.err
	}
	return a.account(found), nil
}

// ask gets a new list. Other requests wait for it, too, so it does not end with this one.
func (a *Accounts) ask(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), accountsWait)
	defer cancel()
	a.asked = time.Now()
	list, err := a.source(ctx)
	if errors.Is(err, fs.ErrNotSupported) || errors.Is(err, fs.ErrPermission) {
		err = nil // an older leader does not know this call, so there are no accounts
	}
	if err != nil {
		list, err = nil, fmt.Errorf("cannot ask the cluster for its accounts: %w: %w", err, fs.ErrUnavailable)
	}
	a.err, a.byName, a.bySecret = err, map[string]*fs.Account{}, map[[sha256.Size]byte]*fs.Account{}
	for i := range list {
		if list[i].Secret == "" { // nobody can log in with it
			continue
		}
		a.byName[list[i].Name], a.bySecret[sha256.Sum256([]byte(list[i].Secret))] = &list[i], &list[i]
	}
}

func (a *Accounts) account(of *fs.Account) *Account {
	return &Account{
		Name: of.Name, Secret: of.Secret, Directory: of.Directory, ReadOnly: of.ReadOnly,
		User: User{UID: of.UID, GID: of.GID, Groups: of.Groups, Root: of.Root}, certificatesFrom: of.CertificatesFrom,
		valid: func(ctx context.Context) error {
			same := false
			_, err := a.find(ctx, func() *fs.Account {
				now := a.byName[of.Name]
				same = now != nil && reflect.DeepEqual(now, of)
				return nil
			})
			if err == nil && !same {
				err = fmt.Errorf("the account %s was removed or changed during the request: %w", of.Name, fs.ErrPermission)
			}
			return err
		},
	}
}
