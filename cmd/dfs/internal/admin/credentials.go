package admin

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/fs"
)

// OpenCredentials returns this machine's certificate for a role, or nil without TLS. The caller
// closes it.
func (a *Options) OpenCredentials(role pki.Role) (*pki.Credentials, error) {
	return a.TLS.Open(role, slog.New(warningsTo(os.Stderr)))
}

// RenewIfDue asks the nodes of --addr to renew a certificate, if that is due. credentials may be nil.
// A failure is only a warning: the command can work until the certificate expires.
func (a *Options) RenewIfDue(ctx context.Context, credentials *pki.Credentials) {
	if credentials == nil || !credentials.Due() {
		return
	}
	if err := a.renew(ctx, credentials); err != nil && !errors.Is(err, fs.ErrBusy) { // busy: another process does it
		slog.New(warningsTo(os.Stderr)).Warn("cannot renew this machine's certificate at the nodes of --addr",
			"ends", credentials.Leaf().NotAfter, "err", err)
	}
}

// renewBeforeMount renews the certificate for files, if that is due. A mount does that, too, but in
// the background, and a short command would end before it.
func (a *Options) renewBeforeMount(ctx context.Context) error {
	credentials, err := a.TLS.Open(pki.RoleMount, nil)
	if err != nil || credentials == nil {
		return err
	}
	a.RenewIfDue(ctx, credentials)
	return credentials.Close()
}

func (a *Options) renew(ctx context.Context, credentials *pki.Credentials) error {
	addrs, err := cluster.ParseAddrs(a.Addr, cluster.PortRPC)
	if err != nil {
		return err
	}
	dialer := cluster.NewDialer(cluster.DialerConfig{TLS: credentials})
	err = credentials.Renew(ctx, cluster.RenewAt(dialer, func() []string { return addrs }))
	return errors.Join(err, dialer.Close())
}

func warningsTo(w io.Writer) slog.Handler {
	return slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})
}
