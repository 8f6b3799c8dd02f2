package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"dfs/cmd/dfsmount/fusemetrics"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/httpport"
	"dfs/cmd/internal/metrics"
	"dfs/cmd/internal/version"
	"dfs/fs/fusefs"
	"dfs/fs/retry"
)

func newRegistry(client *mount.Client, server *fusefs.Server) *prometheus.Registry {
	r := fusemetrics.NewRegistry(version.String(), server.Stats)
	fusemetrics.RegisterCertificate(r, client.CertificateEnds)
	return r
}

// serveMetrics serves metrics on the address of --metrics until stop is called. It does nothing
// without that option.
func (m *mounter) serveMetrics(ctx context.Context, r *prometheus.Registry,
	log *slog.Logger) (stop func() error, err error) {
	if m.Metrics == "" {
		return func() error { return nil }, nil
	}
	host, port, err := net.SplitHostPort(m.Metrics)
	if err != nil {
		return nil, fmt.Errorf("%w: --metrics %q: want HOST:PORT or :PORT", config.ErrUsage, m.Metrics)
	}
	host = cmp.Or(host, "127.0.0.1")
	// A mount that replies is ready, even without a cluster: the nodes' metrics report that
	// problem.
	ready := func(context.Context) error { return nil }
	s, err := httpport.Serve(ctx, httpport.Config{
		Addr: net.JoinHostPort(host, port), Flag: "--metrics", Insecure: m.Insecure, Timeout: metrics.ServeMax, Logger: log,
		Handler: metrics.Handler(r, ready),
		Failed:  func(err error) { log.Error("the metrics server has failed", "err", err) },
	})
	if err != nil {
		return nil, err
	}
	log.Info("serving metrics", "addr", s.Addr())
	return s.Close, nil
}

// keepTryingMetrics is serveMetrics for a successor, which must go on even if the port is in use. A
// predecessor that is stuck in the kernel keeps the port until the successor has served for a moment.
func (m *mounter) keepTryingMetrics(ctx context.Context, r *prometheus.Registry, log *slog.Logger) (stop func() error) {
	stop, err := m.serveMetrics(ctx, r, log)
	if err == nil {
		return stop
	}
	log.Warn("cannot serve metrics yet; trying again in the background", "err", err)
	ctx, cancel := context.WithCancel(ctx)
	started := make(chan func() error, 1)
	go func() {
		defer close(started)
		for wait := (retry.Backoff{Min: 50 * time.Millisecond, Max: 5 * time.Second}); wait.Sleep(ctx) == nil; {
			if stop, err := m.serveMetrics(ctx, r, log); err == nil {
				started <- stop
				return
			}
		}
	}()
	return func() error {
		cancel()
		if stop, ok := <-started; ok {
			return stop()
		}
		return nil
	}
}

// checkMetrics returns an error if --metrics is not usable. The predecessor still listens on previous.
func (m *mounter) checkMetrics(ctx context.Context, previous string) error {
	if m.Metrics == previous {
		return nil
	}
	trial := *m
	_, oldPort, _ := net.SplitHostPort(previous) // it may be empty
	if host, port, err := net.SplitHostPort(m.Metrics); err == nil && port == oldPort {
		trial.Metrics = net.JoinHostPort(host, "0")
	}
	stop, err := trial.serveMetrics(ctx, prometheus.NewRegistry(), slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return stop()
}
