package access

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs"
)

// Account says who sends a request, and which files he may use.
type Account struct {
	Name      string    // of the fs.Account; empty for a request without an account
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
	return vfs.WithActor(ctx, fs.Actor{Known: true, UID: a.User.UID, Account: a.label()})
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

// Accounts caches the cluster's list of accounts for one second. So a removed account stops working
// within a second, and nobody can log in while the cluster does not respond.
//
// Before it refuses a name or a secret, Accounts fetches the list again, so a new account works at
// once. After an account's secret is reset, S3 may use the old secret for one more second.
type Accounts struct {
	source func(context.Context) ([]fs.Account, error)

	lock     chan struct{} // capacity 1; held while the fields below are used
	asked    time.Time     // when the cluster was asked for the list
	byName   map[string]*listed
	bySecret map[[sha256.Size]byte]*listed
	err      error // why there is no list
}

// listed is an account in one list of the cluster.
type listed struct {
	fs.Account
	// user asks the user database once for each list. That can take seconds, so callers do not
	// hold the lock.
	user func() (User, error)
}

const (
	accountsAge   = time.Second            // of the list, at most
	accountsPause = 100 * time.Millisecond // between two questions, however many wrong secrets arrive
	accountsWait  = 10 * time.Second       // for the cluster's reply
)

// NewAccounts returns the accounts that source lists, which is fs.Accounts.AccountSecrets of a node.
func NewAccounts(source func(context.Context) ([]fs.Account, error)) *Accounts {
	return &Accounts{source: source, lock: make(chan struct{}, 1)}
}

// Secret returns the secret of the account with a name; "" if there is no such account.
func (a *Accounts) Secret(ctx context.Context, name string) (fs.Secret, error) {
	found, err := a.find(ctx, func() *listed { return a.byName[name] })
	if found == nil {
		return "", err
	}
	return found.Secret, nil
}

// Find returns the account with a name, for a caller who has proved to be its holder; nil if there
// is none. fs.ErrPermission: the account has no user on this machine.
func (a *Accounts) Find(ctx context.Context, name string) (*Account, error) {
	return a.account(a.find(ctx, func() *listed { return a.byName[name] }))
}

// findSecret is Find for the account with a secret. Unless name is empty, the account must also
// have that name.
func (a *Accounts) findSecret(ctx context.Context, name, secret string) (*Account, error) {
	return a.account(a.find(ctx, func() *listed {
		found := a.byName[name]
		if name == "" {
			found = a.bySecret[sha256.Sum256([]byte(secret))]
		}
		if found == nil || !isSecret(secret, found.Secret) {
			return nil
		}
		return found
	}))
}

// isSecret takes the same time for all wrong secrets.
func isSecret(shown string, secret fs.Secret) bool {
	given, right := sha256.Sum256([]byte(shown)), sha256.Sum256([]byte(secret))
	return subtle.ConstantTimeCompare(given[:], right[:]) == 1
}

// find looks an account up with get, in the cached list. If the account is missing, find fetches a
// list that is no older than this call, and looks again.
func (a *Accounts) find(ctx context.Context, get func() *listed) (*listed, error) {
	if a == nil {
		return nil, nil
	}
	arrival := time.Now()
	found, asked, err := a.findSince(ctx, arrival.Add(-accountsAge), get)
	if found != nil || err != nil || !asked.Before(arrival) {
		return found, err
	}
	if err := retry.Sleep(ctx, time.Until(asked.Add(accountsPause))); err != nil {
		return nil, fs.Unavailable(err)
	}
	found, _, err = a.findSince(ctx, asked, get)
	return found, err
}

// findSince calls get on a list that was requested later than since. Requests that wait at the same
// time share that list.
func (a *Accounts) findSince(ctx context.Context, since time.Time, get func() *listed) (_ *listed, asked time.Time, _ error) {
	select {
	case a.lock <- struct{}{}:
		defer func() { <-a.lock }()
	case <-ctx.Done():
		return nil, asked, fs.Unavailable(ctx.Err())
	}
	if !a.asked.After(since) {
		a.ask(ctx)
	}
	return get(), a.asked, a.err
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
	a.err, a.byName, a.bySecret = err, map[string]*listed{}, map[[sha256.Size]byte]*listed{}
	for _, stored := range list {
		if stored.Secret == "" { // nobody can log in with it
			continue
		}
		l := &listed{Account: WithoutImpliedRoot(stored)}
		l.user = sync.OnceValues(func() (User, error) { return currentUser(&l.Account) })
		a.byName[l.Name], a.bySecret[sha256.Sum256([]byte(l.Secret))] = l, l
	}
}

// account adds the current user to a result of find.
func (a *Accounts) account(of *listed, err error) (*Account, error) {
	if of == nil {
		return nil, err
	}
	user, err := of.user()
	if err != nil {
		return nil, err
	}
	return &Account{
		Name: of.Name, Secret: of.Secret, Directory: of.Directory, ReadOnly: of.ReadOnly,
		User: user, certificatesFrom: of.CertificatesFrom,
		valid: func(ctx context.Context) error {
			now, err := a.find(ctx, func() *listed { return a.byName[of.Name] })
			if err == nil && (now == nil || !reflect.DeepEqual(now.Account, of.Account)) {
				err = fmt.Errorf("the account %s was removed or changed during the request: %w", of.Name, fs.ErrPermission)
			}
			return err
		},
	}, nil
}
