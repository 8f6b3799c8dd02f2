package admin

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/fs/retry"
)

// OpenCredentials returns this machine's certificate for a role, or nil without TLS. The nodes of
// --addr renew it whenever that is due, until the caller closes it. A failure of that is only logged:
// the command can work until the certificate expires.
func (a *Options) OpenCredentials(ctx context.Context, role pki.Role) (*pki.Credentials, error) {
	credentials, err := a.TLS.Open(role, slog.New(warningsTo(os.Stderr)))
	// dfsnode renews its own certificate, and no node renews an expired one.
	if err != nil || credentials == nil || role == pki.RoleNode || time.Now().After(credentials.Leaf().NotAfter) {
		return credentials, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	credentials.RenewFromNowOn(ctx, func(ctx context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
		addrs, err := cluster.ParseAddrs(a.Addr, cluster.PortRPC)
		if err != nil {
			return nil, err
		}
		dialer, err := a.NewDialer(credentials)
		if err != nil {
			return nil, err
		}
		defer dialer.Close() // an error must not discard the new certificate
		chain, err := cluster.RenewAt(dialer, func() []string { return addrs })(ctx, own, csr)
		if err != nil {
			return nil, fmt.Errorf("ask the nodes of --addr: %w", err)
		}
		return chain, nil
	})
	return credentials, nil
}

// reopenPause is how often KeepRenewed looks for a certificate that is missing or has expired.
const reopenPause = time.Minute

// KeepRenewed renews this machine's certificates for operators and for files whenever that is due,
// until stop is called. It is for a command that works in rounds: a certificate could expire between
// two of them. It reports no error, because the rounds do.
func (a *Options) KeepRenewed(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	if a.TLS.Wanted() {
		renewing.Go(func() { a.keepRenewed(ctx, pki.RoleAdmin) })
		renewing.Go(func() { a.keepRenewed(ctx, pki.RoleMount) })
	}
	return func() {
		cancel()
		renewing.Wait()
	}
}

func (a *Options) keepRenewed(ctx context.Context, role pki.Role) {
	for ctx.Err() == nil {
		credentials, err := a.OpenCredentials(ctx, role)
		if err != nil {
			_ = retry.Sleep(ctx, reopenPause) // the loop checks ctx
			continue
		}
		for retry.Sleep(ctx, reopenPause) == nil && time.Now().Before(credentials.Leaf().NotAfter) {
		}
		_ = credentials.Close() // it never fails
	}
}

// renewBeforeMount renews the certificate for files, if that is due. A mount does that, too, but in
// the background, and a short command would end before it.
func (a *Options) renewBeforeMount(ctx context.Context) error {
	credentials, err := a.OpenCredentials(ctx, pki.RoleMount)
	if err != nil || credentials == nil {
		return err
	}
	return credentials.Close()
}

// checkAddrs looks up the names of --addr. It returns an error if the command has no certificate, and
// may reach none of its nodes without one. The dialer refuses such a node, too, but a client tries
// again until its time-out.
func (a *Options) checkAddrs(ctx context.Context) error {
	addrs, _ := cluster.ParseAddrs(a.Addr, cluster.PortRPC) // the connection reports a bad address
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	cluster.AwaitNames(ctx, addrs)
	return cluster.CheckPlaintext(ctx, addrs, a.Insecure || a.TLS.Wanted())
}

func warningsTo(w io.Writer) slog.Handler {
	return slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn})
}
