// Package s3server serves the files of a cluster with S3. Buckets are the directories in the root of
// an account, and objects are the files below them. The protocol itself comes from
// github.com/versity/versitygw. This package is its backend.
package s3server

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"dfs/cluster"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// Config configures Run.
type Config struct {
	Addr      string      // host:port
	TLS       *tls.Config // nil: plaintext, unless there is a Cert
	Cert, Key string      // PEM files in place of TLS, which are read for each connection
	Domain    string      // in lower case; the host BUCKET.Domain names a bucket. Empty: localhost
	FS        *vfs.FS
	Accounts  *access.Accounts
	Ready     func() // called when the server accepts connections
	Logger    *slog.Logger
}

const (
	connectionsMax = 1024
	partsMax       = 10_000
	shutdownMax    = 10 * time.Second // for the requests in progress
)

// Run serves until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Cert != "" || cfg.Key != "" {
		cfg.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(cfg.Cert, cfg.Key)
			return &pair, err
		}}
		if _, err := cfg.TLS.GetCertificate(nil); err != nil {
			return fmt.Errorf("read the certificate: %w", err)
		}
	}
	life, cancel := context.WithCancel(context.Background())
	defer cancel()
	app, err := newApp(life, &cfg)
	if err != nil {
		return fmt.Errorf("set up the S3 server: %w", err)
	}
	port, err := cluster.ListenHTTP(ctx, cfg.Addr, true, nil, "--listen", cfg.Logger) // the caller decides on plaintext
	if err != nil {
		return err
	}
	if cfg.Ready != nil {
		cfg.Ready()
	}
	return serve(ctx, app, idleListener{port, idleMax, cfg.TLS})
}

// serve serves a port until ctx ends, and closes it.
func serve(ctx context.Context, app *fiber.App, port idleListener) error {
	server := app.Server()
	server.WriteBufferSize = writeMax
	server.DisablePreParseMultipartForm = true                  // see spoolForm
	stop := context.AfterFunc(ctx, func() { _ = port.Close() }) // Serve then returns nil
	defer stop()
	err := server.Serve(port)
	_ = app.ShutdownWithTimeout(shutdownMax) // the port may be closed already, and slower requests fail
	return err
}

// newApp returns the library's handlers. The library has no time-outs, accepts no listener, and shows its
// fiber.App only to a request. So it serves one, on a temporary socket.
func newApp(life context.Context, cfg *Config) (*fiber.App, error) {
	domain := cmp.Or(cfg.Domain, "localhost")
	socket, route := "@dfs-s3/"+rand.Text(), "/."+rand.Text() // no bucket has such a name
	listening, found, ended := make(chan struct{}), make(chan *fiber.App, 1), make(chan error, 1)
	utils.SetBucketNameValidationStrict(false)
	// The library needs a root account. Nobody knows the secret of this one, and it has no files.
	root := middlewares.RootUserConfig{Access: rand.Text(), Secret: rand.Text() + rand.Text()}
	accounts := &iam{life, cfg.Accounts, cfg.Logger}
	library, err := s3api.New(&files{life: life, fs: cfg.FS, accounts: cfg.Accounts, log: cfg.Logger}, root, "us-east-1",
		accounts, nil, nil, nil, nil,
		s3api.WithConcurrencyLimiter(connectionsMax, connectionsMax), s3api.WithMpMaxParts(partsMax),
		s3api.WithHostStyle(domain), s3api.WithKeepAlive(), s3api.WithQuiet(),
		s3api.WithMiddleware("/", middleware(domain, accounts)), s3api.WithOnListen(func() { close(listening) }),
		s3api.WithRoute(fiber.MethodGet, route, func(c fiber.Ctx) error { found <- c.App(); return nil }))
	if err != nil {
		return nil, err
	}
	go func() { ended <- library.ServeMultiPort([]string{socket}) }()
	select {
	case <-listening:
	case err := <-ended:
		return nil, err
	}
	if err := errors.Join(get(socket, route), library.ShutDown()); err != nil {
		return nil, err
	}
	<-ended // by ShutDown
	if len(found) == 0 {
		return nil, errors.New("the library has refused the first request")
	}
	return <-found, nil
}

// get sends a request to a Unix socket, and waits for the end of the reply.
func get(socket, path string) error {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n", path); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, c)
	return err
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
	secret, err := i.accounts.Secret(i.life, name)
	if err != nil {
		i.log.Warn("an S3 request was refused", "account", name, "err", err)
		return auth.Account{}, s3err.GetAPIError(s3err.ErrSlowDown)
	}
	if secret == "" {
		return auth.Account{}, auth.ErrNoSuchUser
	}
	return auth.Account{Access: strings.Clone(name), Secret: string(secret), Role: auth.RoleAdmin}, nil
}

// ResolveAccounts implements auth.IAMService. It returns the names that are no accounts.
func (i *iam) ResolveAccounts(names []string) (unknown []string, err error) {
	for _, name := range names {
		secret, err := i.accounts.Secret(i.life, name)
		if err != nil {
			return nil, err
		}
		if secret == "" {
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
