// Package gateways has the commands that serve the filesystem over other protocols, and to
// Kubernetes.
package gateways

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/httpport"
	"dfs/cmd/internal/logfile"
	"dfs/cmd/internal/profiles"
	"dfs/cmd/internal/repeatlog"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/s3server"
	"dfs/fs/vfs"
	"dfs/fs/webdav"
)

const serveLong = `Serves the files to programs that speak other protocols. They see the same files as the mounts, and
changes of both are visible at once. The command runs until it is interrupted. It can run on any
machine, and several may run at the same time. For root, the path /.snapshots/NAME leads to the files as
they were in a snapshot.

ACCOUNTS
Programs on other machines log in with an account of the cluster, which "dfs account add" makes. This
machine must know the account's user. An account that is removed stops working within a second. If
the cluster does not answer, nobody can log in. With TLS, an operator must first run
"dfs machine gateway NAME" for this machine.

TLS
--cert and --key name the certificate that the programs see. Any certificate authority will do, such
as Let's Encrypt. They are read again when they change. The options --tls-… are for the connection
to the cluster, and need a certificate with the role mount.

AT BOOT
The packages have dfs-s3.service and dfs-webdav.service. Their options are in /etc/default/dfs-s3 and
/etc/default/dfs-webdav. /usr/share/doc/dfs/docs/systemd.md has the steps.`

const webdavLong = `Serves the files with WebDAV, for file managers, rclone, davfs2 and others.

User name and password are those of an account. Without TLS, root and the user who runs the server
need none, unless a proxy has forwarded their request, or --require-account is set.

Locks are known to this server only: programs on mounts and other servers do not see them. A lock
ends after an hour unless the client refreshes it. Symlinks to files look like these files.
Directories do not list symlinks to directories, because clients would follow them when they copy or
delete a directory.

A request that fails changes nothing. While a directory is copied or deleted, it has a name that
begins with ".dfs-copy-" or ".dfs-deleted-". If the server dies meanwhile, remove that by hand.`

const s3Long = `Serves the files with S3, for programs that store objects. Each directory in the root of the account is
a bucket, and the files below it are the objects. Hidden directories (".name") are no buckets.

The name of the account is the access key, and its secret is the secret key. The region is
us-east-1. Clients put the bucket into the path (path style), or before the name in --domain
(virtual-host style). For the second, DNS and the certificate must cover *.DOMAIN.

A directory that was created only for an object is removed with its last object, because S3 has no
directories. It stays if somebody has made it, or has given it a quota or other permissions. Parts of
unfinished uploads are in the directory .s3-uploads of the bucket, for at most a week.

There are no versions, tags, ACLs, policies, locks and server-side encryption of
objects. A request that asks for one of them gets 501; "dfs snapshot" keeps old versions. A listing
fails if it includes a directory that the account may not read.`

// serveOptions are the options of all "dfs serve" commands.
type serveOptions struct {
	listen, cert, key string
	requireAccount    bool // for WebDAV; S3 always needs one
}

// Command returns the command "dfs serve".
func Command(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "serve",
		Short: "Serve the files with WebDAV or S3, and volumes to Kubernetes",
		Long:  serveLong,
	}, serveWebDAVCommand(a), serveS3Command(a), serveCSICommand(a))
}

func (o *serveOptions) register(cmd *cobra.Command, port int) {
	flags := cmd.Flags()
	flags.StringVar(&o.listen, "listen", fmt.Sprintf("127.0.0.1:%d", port), "address to listen on, HOST:PORT")
	flags.StringVar(&o.cert, "cert", "", "PEM file with the certificate for the clients, and those of its issuers")
	flags.StringVar(&o.key, "key", "", "PEM file with the key of --cert")
}

// public returns the TLS configuration for the clients, or nil without a certificate.
func (o *serveOptions) public(log *slog.Logger) (*tls.Config, error) {
	if (o.cert == "") != (o.key == "") {
		return nil, admin.UsageError("--cert and --key go together")
	}
	if o.cert == "" {
		return nil, nil
	}
	c := &certificate{options: o, log: log}
	if _, err := c.get(nil); err != nil {
		return nil, admin.UsageError("--cert: %v", err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetCertificate: c.get}, nil
}

func serveWebDAVCommand(a *admin.Options) *cobra.Command {
	o := &serveOptions{}
	cmd := &cobra.Command{
		Use:   "webdav",
		Short: "Serve the files with WebDAV, for file managers and rclone",
		Long:  webdavLong,
		Example: `  dfs serve webdav
  dfs serve webdav --listen :443 --cert web.crt --key web.key`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serve(a, cmd, o, fs.WebDAVPath, func(ctx context.Context, s *serving) error {
				ctx, stop := context.WithCancelCause(ctx)
				defer stop(nil)
				server, err := httpport.Serve(ctx, httpport.Config{
					Addr: o.listen, Flag: "--listen", Insecure: a.Insecure, Public: s.public, Failed: stop, Logger: s.log,
					Handler: webdav.New(webdav.Config{FS: s.files, Logger: s.log, Login: access.Login{
						Accounts: s.accounts, Required: o.requireAccount,
						Local: func(r *http.Request) (access.User, error) { return access.LocalUser(r, vfs.Caller{}) },
					}}),
				})
				if err != nil {
					return err
				}
				s.ready(server.Addr())
				<-ctx.Done()
				err = server.Close()
				if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
					err = errors.Join(err, cause)
				}
				return err
			})
		},
	}
	o.register(cmd, 7470)
	config.RequireAccount(cmd.Flags(), &o.requireAccount)
	return cmd
}

func serveS3Command(a *admin.Options) *cobra.Command {
	o, domain := &serveOptions{}, ""
	cmd := &cobra.Command{
		Use:   "s3",
		Short: "Serve the files with S3",
		Long:  s3Long,
		Example: `  dfs serve s3
  dfs serve s3 --listen :443 --cert web.crt --key web.key --domain s3.example.com`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			domain, err := parseDomain(domain)
			if err != nil {
				return err
			}
			return serve(a, cmd, o, fs.S3Path, func(ctx context.Context, s *serving) error {
				// The server opens the port itself. This checks the address first.
				port, err := cluster.ListenHTTP(ctx, o.listen, a.Insecure || s.public != nil, nil, "--listen", s.log)
				if err != nil {
					return err
				}
				addr := port.Addr().String()
				if err := port.Close(); err != nil {
					return err
				}
				return s3server.Run(ctx, s3server.Config{
					Addr: addr, TLS: s.public, Domain: domain, FS: s.files, Accounts: s.accounts,
					Ready: func() { s.ready(addr) }, Logger: s.log,
				})
			})
		},
	}
	o.register(cmd, 7471)
	cmd.Flags().StringVar(&domain, "domain", "localhost", "name of this server in DNS; the host BUCKET.DOMAIN names a bucket")
	return cmd
}

var domainName = regexp.MustCompile(`^([a-z0-9_-]+\.)*[a-z][a-z0-9_-]*$`)

// parseDomain returns the value of --domain in lower case. It may be written as in a certificate or
// a zone file.
func parseDomain(text string) (string, error) {
	name := strings.ToLower(strings.Trim(strings.TrimPrefix(text, "*."), "."))
	if !domainName.MatchString(name) {
		return "", admin.UsageError("--domain: %q is not a name in DNS; give one such as s3.example.com, without scheme and port",
			text)
	}
	return name, nil
}

// serving is what a server needs.
type serving struct {
	files    *vfs.FS
	accounts *access.Accounts
	public   *tls.Config // nil: no TLS
	log      *slog.Logger
	ready    func(addr string) // prints the address
}

// serve opens a session with the cluster, and runs a server until it returns.
func serve(a *admin.Options, cmd *cobra.Command, o *serveOptions, name string, run func(context.Context, *serving) error) error {
	s := &serving{log: slog.New(repeatlog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))}
	logfile.ReopenAtHangup(s.log)
	defer profiles.Serve(cmd.Name(), s.log)()
	var err error
	if s.public, err = o.public(s.log); err != nil {
		return err
	}
	s.ready = func(addr string) {
		s.log.Info("serving", "url", map[bool]string{true: "https", false: "http"}[s.public != nil]+"://"+addr+"/")
	}
	// Every change that was acknowledged to a client is durable.
	return a.WithMount(cmd.Context(), name, mount.Deps{WriteThrough: true}, cmd.ErrOrStderr(),
		func(c *mount.Client, _ *slog.Logger) error {
			s.files, s.accounts = c.FS, access.NewAccounts(c.AccountSecrets)
			if _, err := c.AccountSecrets(cmd.Context()); err != nil {
				s.log.Warn("nobody can log in with an account: this machine must be a gateway, "+
					"with a certificate without restrictions", "err", err)
			}
			return run(cmd.Context(), s)
		})
}

// certificate is a server's certificate, which is read again every minute while clients connect.
type certificate struct {
	options *serveOptions
	log     *slog.Logger

	mu     sync.Mutex
	loaded *tls.Certificate
	at     time.Time
}

// get implements tls.Config.GetCertificate. If the files have become invalid, it returns the last
// valid certificate: somebody may be replacing them.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.Sub(c.at) > time.Minute {
		c.at = now
		pair, err := config.KeyPair(c.options.cert, c.options.key)
		switch {
		case err == nil:
			c.loaded = &pair
		case c.loaded == nil:
			return nil, err
		default:
			c.log.Warn("cannot read the certificate again; the previous one stays in use", "err", err)
		}
	}
	return c.loaded, nil
}
