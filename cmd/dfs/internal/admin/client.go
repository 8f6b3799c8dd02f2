package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/repeatlog"
	"dfs/cmd/internal/version"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// Connect calls fn with a client for the cluster. Its context ends after --timeout.
//
// Without an admin's certificate it uses a node's, if there is one. The cluster allows reports with
// that, so they work on each node, and it refuses changes.
func (a *Options) Connect(ctx context.Context, fn func(context.Context, *metarpc.Client) error) error {
	return a.ConnectLong(ctx, func(ctx context.Context, client *metarpc.Client) error {
		return a.Timed(ctx, func(ctx context.Context) error { return fn(ctx, client) })
	})
}

// ConnectLong is Connect for work that grows with the cluster: --timeout only limits how long a node may
// be silent.
func (a *Options) ConnectLong(ctx context.Context, fn func(context.Context, *metarpc.Client) error) error {
	role := a.ReportRole()
	err := a.WithRole(ctx, role, func(c *metarpc.Client, _ *pki.Credentials) error { return fn(ctx, c) })
	if role == pki.RoleNode && fs.CodeOf(err) == fs.CodePermission {
		err = fmt.Errorf("%w; a node's certificate only allows reports: %s", err, a.howToIssue(pki.RoleAdmin))
	}
	return err
}

// ReportRole returns the role of the certificate that Connect uses.
func (a *Options) ReportRole() pki.Role {
	if a.Lacks(pki.RoleAdmin) && !a.Lacks(pki.RoleNode) {
		return pki.RoleNode
	}
	return pki.RoleAdmin
}

// Lacks reports whether the certificate is to come from --tls-dir, which has none with the role.
func (a *Options) Lacks(role pki.Role) bool {
	if a.TLS.Dir == "" || a.TLS.Cert != "" {
		return false
	}
	_, err := pki.FilesIn(a.TLS.Dir, role)
	return errors.Is(err, fs.ErrNotExist)
}

// CheckFileAccess returns an error if --tls-dir has no certificate that allows access to files.
func (a *Options) CheckFileAccess() error {
	if !a.Lacks(pki.RoleMount) {
		return nil
	}
	return fmt.Errorf("there is no certificate for the role %q in %s, and access to files needs one: %s",
		pki.RoleMount, a.TLS.Dir, a.howToIssue(pki.RoleMount))
}

func (a *Options) howToIssue(role pki.Role) string {
	return fmt.Sprintf(`run "dfs ca issue --role %s --name NEW-NAME" on the machine with the authority, `+
		"and copy the files that it makes to %s", role, a.TLS.Dir)
}

// ConnectAs is like Connect, but needs an admin's certificate. It also passes the credentials, which
// are nil without TLS.
func (a *Options) ConnectAs(ctx context.Context, fn func(context.Context, *metarpc.Client, *pki.Credentials) error) error {
	return a.WithClient(ctx, func(client *metarpc.Client, credentials *pki.Credentials) error {
		return a.Timed(ctx, func(ctx context.Context) error { return fn(ctx, client, credentials) })
	})
}

// Timed gives fn the time of --timeout.
func (a *Options) Timed(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	return fn(ctx)
}

// clientFunc uses a client for the cluster. credentials is nil without TLS.
type clientFunc func(c *metarpc.Client, credentials *pki.Credentials) error

// WithClient is like ConnectAs, but fn may take as long as it needs: --timeout only limits each RPC.
func (a *Options) WithClient(ctx context.Context, fn clientFunc) error {
	return a.WithRole(ctx, pki.RoleAdmin, fn)
}

// WithRole is WithClient for a certificate with another role.
func (a *Options) WithRole(ctx context.Context, role pki.Role, fn clientFunc) (err error) {
	addrs, err := cluster.ParseAddrs(a.Addr, cluster.PortRPC)
	if err != nil {
		return UsageError("--addr: %v", err)
	}
	if err := a.checkAddrs(ctx); err != nil {
		return err
	}
	credentials, err := a.OpenCredentials(ctx, role)
	if err != nil {
		return err
	}
	if credentials != nil {
		defer func() { err = errors.Join(err, credentials.Close()) }()
	}
	dialer, guard, err := a.newGuardedDialer(credentials)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dialer.Close()) }()
	client, err := metarpc.NewClient(metarpc.Config{
		Peers:      addrs,
		Dial:       func(addr string) (grpc.ClientConnInterface, error) { return dialer.DialGRPC(addr) },
		OpTimeout:  a.Timeout,
		SetCluster: dialer.SetCluster,

		CertificateProblem: dialer.CertificateProblem,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	if guard != nil {
		defer guard.Follow(client, credentials, dialer.TrustNodes, slog.New(slog.DiscardHandler))()
	}
	err = fn(client, credentials)
	// A user who has named other nodes knows the option.
	if a.Addr == config.DefaultAddr && errors.Is(err, fs.ErrUnavailable) &&
		!errors.Is(err, fs.ErrForeignNode) && !errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w (use --addr to ask other nodes)", err)
	}
	return err
}

// WithMount calls fn with a mount of the filesystem that only this process uses.
func (a *Options) WithMount(ctx context.Context, name string, deps mount.Deps, stderr io.Writer,
	fn func(*mount.Client, *slog.Logger) error) error {
	if err := cmp.Or(a.CheckFileAccess(), a.checkAddrs(ctx)); err != nil {
		return err
	}
	if err := a.renewBeforeMount(ctx); err != nil {
		return err
	}
	cfg := mount.Config{}
	cfg.Register(pflag.NewFlagSet("", pflag.ContinueOnError)) // sets the defaults
	cfg.Hosts, cfg.Dir, cfg.Insecure, cfg.TLS, cfg.ConnectTimeout = a.Addr, name, a.Insecure, a.TLS, a.Timeout
	cfg.Hard = false // a command or a gateway must answer its caller
	log := slog.New(repeatlog.New(warningsTo(stderr)))
	deps.Version, deps.Logger = version.String(), log
	c, err := mount.Open(ctx, cfg, deps)
	if err != nil {
		return err
	}
	err = fn(c, log)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.Timeout)
	defer cancel()
	return errors.Join(err, c.Close(ctx))
}
