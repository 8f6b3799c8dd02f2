package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/profiles"
	"dfs/cmd/internal/tracing"
	"dfs/cmd/internal/version"
	"dfs/fs"
	"dfs/fs/fusefs"
)

// Time limits for the end of a mount.
const (
	busyMax  = 10 * time.Second // after which a mount that is in use is detached
	flushMax = 40 * time.Second // to flush pending changes; after that they are lost, and an error says so
)

// lossReported is how long the mount tells the cluster, and so dfs doctor, of lost changes.
const lossReported = 24 * time.Hour

// serve mounts the filesystem, or takes the mount over. It serves it until umount or a signal, and
// then flushes pending changes; or until a successor takes over.
func (m *mounter) serve(ctx context.Context, log *slog.Logger) error {
	faults, err := config.Failpoints(m.env)
	if err != nil {
		return err
	}
	m.Trace.FromEnv(m.env)
	tracer, stopTraces, err := tracing.Open(m.Trace, m.Insecure, "dfsmount", version.String(), log)
	if err != nil {
		return err
	}
	defer stopTraces()
	defer profiles.Serve(m.Dir, log)()
	rescueDirs, err := m.rescueDirs()
	if err != nil {
		return err
	}
	deps := mount.Deps{Version: version.String(), ReadOnly: m.fuse.readOnly, Courteous: true, RescueDirs: rescueDirs,
		NoAtime: m.fuse.noAtime, NoDirAtime: m.fuse.noDirAtime, WriteThrough: m.Dirsync,
		LeasesMax: fs.ManyLeasesMax / 2, Faults: faults, Logger: log, Tracer: tracer}
	begin := m.mount
	if m.isSuccessor() {
		begin = m.takeOver
	}
	client, server, err := begin(ctx, deps)
	if err != nil {
		return err
	}
	client.CountBy(func() fs.Activity {
		stats := server.Stats()
		activity := stats.Activity()
		if lost := server.Losses(); time.Since(lost.Last) < lossReported {
			activity.LostFiles = lost.Count
		}
		return activity
	})
	left, err := m.serveUntilEnd(ctx, client, server, log)
	closed := closeClient(ctx, client)
	if !left {
		return errors.Join(err, withRescues(errors.Join(closed, lossError(server)), client.FS))
	}
	if err = errors.Join(err, closed, faults.At("takeover.left")); err != nil {
		log.Warn("while handing the mount over", "err", err) // the successor does not depend on it
	}
	m.worker.Left()
	return nil
}

// mount makes a new mount.
func (m *mounter) mount(ctx context.Context, deps mount.Deps) (*mount.Client, *fusefs.Server, error) {
	if err := checkMountPoint(m.Dir); err != nil {
		return nil, nil, err
	}
	client, cover, err := m.openCovered(ctx, deps)
	if cover != nil {
		err = errors.Join(err, cover.Lift())
	}
	var server *fusefs.Server
	if err == nil {
		server, err = fusefs.Mount(m.serverConfig(client, deps))
	}
	if err != nil {
		if cover != nil {
			err = errors.Join(err, cover.Close())
		}
		if client != nil {
			err = errors.Join(err, closeClient(ctx, client))
		}
		return nil, nil, err
	}
	if cover != nil {
		go func() { // it ends by itself within seconds
			if err := cover.Redirect(); err != nil {
				deps.Logger.Warn("calls that have waited for the mount fail", "err", err)
			}
		}()
	}
	return client, server, nil
}

// kernelConfig returns the part of the configuration that needs no client.
func (m *mounter) kernelConfig(deps mount.Deps) fusefs.Config {
	return fusefs.Config{
		Dir: m.Dir, ReadOnly: m.ReadOnly || m.fuse.readOnly, AllowOther: m.fuse.allowOther,
		NoPermissionChecks: !m.fuse.defaultPermissions, Suid: m.fuse.suid, Dev: m.fuse.dev, NoExec: m.fuse.noExec,
		NoAtime: m.fuse.noAtime, NoDirAtime: m.fuse.noDirAtime, BlockDevice: m.BlockDevice,
		Helper: callHelperCommand, HelperOpensHandles: helperOpensHandles(),
		OldKernel: deps.Faults.At(oldKernelStep) != nil, Tracer: deps.Tracer, Debug: m.Debug, Logger: deps.Logger,
	}
}

func (m *mounter) serverConfig(client *mount.Client, deps mount.Deps) fusefs.Config {
	cfg := m.kernelConfig(deps)
	cfg.FS, cfg.ReadOnly, cfg.FsName = client.FS, client.FS.ReadOnly(), cmp.Or(m.source, client.Source)
	cfg.Inotify, cfg.StatusFiles, cfg.SnapshotDirs = m.inotifyReplay(client), m.statusFiles(client), m.SnapshotDirs
	return cfg
}

// serveUntilEnd announces the mount, and returns when it has ended or this process has left it.
func (m *mounter) serveUntilEnd(ctx context.Context, client *mount.Client, server *fusefs.Server,
	log *slog.Logger) (left bool, err error) {
	var stopMetrics func() error
	event := "mounted"
	if m.isSuccessor() {
		stopMetrics, event = m.keepTryingMetrics(ctx, newRegistry(client, server), log), "took over the mount"
	} else if stopMetrics, err = m.serveMetrics(ctx, newRegistry(client, server), log); err != nil {
		return false, errors.Join(err, unmount(ctx, server))
	}
	defer func() { err = errors.Join(err, stopMetrics()) }()
	log.Info(event, "dir", m.Dir, "nodes", client.Source, "version", version.String())
	delivery := startDelivery(ctx, client.FS)
	defer func() { delivery.stop() }()
	if !m.isSuccessor() {
		delivery.awaitFirstRound()
	}
	var leave <-chan time.Duration
	ending := func() {}
	if m.worker == nil {
		err = m.announce()
	} else {
		leave, ending = m.worker.Leave(), m.worker.Ending
		err = m.worker.Serving(version.String(), m.Dir, bequest(server, log))
	}
	if err != nil {
		ending()
		return false, errors.Join(err, unmount(ctx, server))
	}
	for {
		select {
		case timeout := <-leave:
			delivery.stop()
			if m.leave(ctx, server, timeout, log) {
				return true, nil
			}
			delivery = startDelivery(ctx, client.FS)
		case <-server.Done():
			ending()
			log.Info("unmounted")
			return false, nil
		case <-ctx.Done():
			ending()
			log.Info("unmounting after a signal; waiting for files in use", "timeout", busyMax)
			return false, unmount(ctx, server)
		}
	}
}

func closeClient(ctx context.Context, client *mount.Client) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushMax)
	defer cancel()
	return client.Close(ctx)
}

// lossError returns an error if the mount has ever lost changes.
func lossError(server *fusefs.Server) error {
	if server.Losses().Count == 0 {
		return nil
	}
	return fmt.Errorf("changes that were not synced are lost: %s", server.Losses())
}

func unmount(ctx context.Context, server *fusefs.Server) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), busyMax)
	defer cancel()
	return server.Unmount(ctx)
}

// checkMountPoint returns an error if dir is missing or not a directory, before dfsmount looks for
// a cluster. It ignores other errors, which dead mounts cause: fusefs handles these.
func checkMountPoint(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("mount point %s does not exist: make it with mkdir", dir)
	case err == nil && !info.IsDir():
		return fmt.Errorf("mount point %s is not a directory", dir)
	}
	return nil
}
