// Package s3server serves the files of a cluster with S3. Buckets are the directories in the root of
// an account, and objects are the files below them. The protocol itself comes from
// github.com/versity/versitygw. This package is its backend.
package s3server

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/embedgw"
	"github.com/versity/versitygw/s3api"
	"github.com/versity/versitygw/s3err"

	"dfs/fs/access"
	"dfs/fs/retry"
	"dfs/fs/vfs"
)

// Config configures Run.
type Config struct {
	Addr      string // host:port
	Cert, Key string // PEM files for TLS; empty: plaintext
	Domain    string // in lower case; the host BUCKET.Domain names a bucket. Empty: localhost
	FS        *vfs.FS
	Accounts  *access.Accounts
	Ready     func() // called when the server accepts connections
	Logger    *slog.Logger
}

const (
	connectionsMax = 1024
	partsMax       = 10_000
	reloadEvery    = time.Hour // the certificate
)

// Run serves until ctx ends. The library allows one server in a process.
func Run(ctx context.Context, cfg Config) error {
	life, cancel := context.WithCancel(context.Background())
	defer cancel()
	domain := cmp.Or(cfg.Domain, "localhost")
	reload := make(chan struct{})
	if cfg.Cert != "" {
		go func() {
			for retry.Sleep(life, reloadEvery) == nil {
				select {
				case <-life.Done():
				case reload <- struct{}{}:
				}
			}
		}()
	}
	return embedgw.RunVersityGW(ctx, &files{life: life, fs: cfg.FS, accounts: cfg.Accounts, log: cfg.Logger}, &embedgw.Config{
		// The library needs a root account. Nobody knows the secret of this one, and it has no files.
		RootUserAccess: rand.Text(), RootUserSecret: rand.Text() + rand.Text(),
		IAMService: &iam{life, cfg.Accounts, cfg.Logger}, Ports: []string{cfg.Addr},
		CertFile: cfg.Cert, KeyFile: cfg.Key, SigHup: reload, VirtualDomain: domain,
		MaxConnections: connectionsMax, MaxRequests: connectionsMax, MultipartMaxParts: partsMax, KeepAlive: true, Quiet: true,
		DisableStrictBucketNames: true, S3Options: []s3api.Option{
			s3api.WithOnListen(cfg.Ready), s3api.WithMiddleware("/", middleware(domain)),
		},
	})
}

// iam tells the library the secrets of the accounts.
type iam struct {
	life     context.Context // see files.life
	accounts *access.Accounts
	log      *slog.Logger
}

// GetUserAccount implements auth.IAMService. For the library, all accounts are administrators: it
// would otherwise check ACLs and policies, which buckets here do not have. What an account may do is
// decided by its access.Tree.
func (i *iam) GetUserAccount(name string) (auth.Account, error) {
	a, err := i.accounts.Find(i.life, name)
	if err != nil {
		i.log.Warn("an S3 request was refused", "account", name, "err", err)
		return auth.Account{}, s3err.GetAPIError(s3err.ErrSlowDown)
	}
	if a == nil {
		return auth.Account{}, auth.ErrNoSuchUser
	}
	return auth.Account{Access: a.Name, Secret: string(a.Secret), Role: auth.RoleAdmin}, nil
}

// ResolveAccounts implements auth.IAMService. It returns the names that are no accounts.
func (i *iam) ResolveAccounts(names []string) (unknown []string, err error) {
	for _, name := range names {
		a, err := i.accounts.Find(i.life, name)
		if err != nil {
			return nil, err
		}
		if a == nil {
			unknown = append(unknown, name)
		}
	}
	return unknown, nil
}

// Accounts are changed with "dfs account". So these requests of the library's own protocol are refused.
var errElsewhere = s3err.GetAPIError(s3err.ErrAdminMethodNotSupported)

func (*iam) CreateAccount(auth.Account) error                  { return errElsewhere }
func (*iam) UpdateUserAccount(string, auth.MutableProps) error { return errElsewhere }
func (*iam) DeleteUserAccount(string) error                    { return errElsewhere }
func (*iam) ListUserAccounts() ([]auth.Account, error)         { return nil, errElsewhere }
func (*iam) Shutdown() error                                   { return nil }
