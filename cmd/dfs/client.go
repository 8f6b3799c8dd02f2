package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"google.golang.org/grpc"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// ask calls question with the first node that answers.
func (a *admin) ask(ctx context.Context, question func(context.Context, fs.Admin) error) error {
	return a.connect(ctx, func(ctx context.Context, c *metarpc.Client) error { return question(ctx, c) })
}

// askLeader calls answer with the status of the leader, which knows more than other nodes. If there
// is no leader, or it does not answer, it uses the status of the node that answered first.
func (a *admin) askLeader(ctx context.Context, answer func(context.Context, *fs.Status) error) error {
	return a.connect(ctx, func(ctx context.Context, c *metarpc.Client) error {
		s, err := currentStatus(ctx, c)
		if err != nil {
			return err
		}
		return answer(ctx, diagnosis.FromLeader(ctx, c, s))
	})
}

// currentStatus returns the status of the first node that answers. If that node sees no quorum, because
// it is new or cut off, it returns the status of the node that knows most.
func currentStatus(ctx context.Context, c *metarpc.Client) (*fs.Status, error) {
	s, err := c.Status(ctx)
	if err != nil || s.Quorum {
		return s, err
	}
	return diagnosis.BestStatus(s, diagnosis.AskMembers(ctx, c, s)), nil
}

// connect calls fn with a client for the cluster. Its context ends after --timeout.
func (a *admin) connect(ctx context.Context, fn func(context.Context, *metarpc.Client) error) error {
	return a.connectAs(ctx, func(ctx context.Context, c *metarpc.Client, _ *pki.Credentials) error { return fn(ctx, c) })
}

// connectAs is like connect, and also passes the credentials, which are nil without TLS. It renews
// the certificate if that is due.
func (a *admin) connectAs(ctx context.Context, fn func(context.Context, *metarpc.Client, *pki.Credentials) error) error {
	return a.withClient(func(client *metarpc.Client, credentials *pki.Credentials, renew func(context.Context)) error {
		ctx, cancel := context.WithTimeout(ctx, a.Timeout)
		defer cancel()
		err := fn(ctx, client, credentials)
		if err == nil {
			renew(ctx)
		}
		return err
	})
}

// withClient is like connectAs, but fn may take as long as it needs: --timeout only limits each
// RPC. fn can call its third argument to renew the certificate if that is due.
func (a *admin) withClient(fn func(*metarpc.Client, *pki.Credentials, func(context.Context)) error) (err error) {
	addrs, err := cluster.ParseAddrs(a.Addr, cluster.PortRPC)
	if err != nil {
		return fmt.Errorf("%w: --addr: %v", config.ErrUsage, err)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	credentials, err := a.TLS.Open(pki.RoleAdmin, log)
	if err != nil {
		return err
	}
	if credentials != nil {
		defer func() { err = errors.Join(err, credentials.Close()) }()
	}
	dialer := cluster.NewDialer(cluster.DialerConfig{Insecure: a.Insecure, TLS: credentials})
	defer func() { err = errors.Join(err, dialer.Close()) }()
	client, err := metarpc.NewClient(metarpc.Config{
		Peers:      addrs,
		Dial:       func(addr string) (grpc.ClientConnInterface, error) { return dialer.DialGRPC(addr) },
		OpTimeout:  a.Timeout,
		SetCluster: dialer.SetCluster,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	err = fn(client, credentials, func(ctx context.Context) {
		if credentials == nil || !credentials.Due() {
			return
		}
		if err := credentials.Renew(ctx, cluster.RenewAt(dialer, func() []string { return addrs })); err != nil {
			log.Warn("cannot renew this machine's certificate", "ends", credentials.Leaf().NotAfter, "err", err)
		}
	})
	if errors.Is(err, fs.ErrUnavailable) && !errors.Is(err, fs.ErrForeignNode) {
		err = fmt.Errorf("%w (use --addr to ask other nodes)", err)
	}
	return err
}
