package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/pidfile"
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

// serve mounts the filesystem and serves it until umount or a signal. It then flushes pending
// changes.
func (m *mounter) serve(ctx context.Context, log *slog.Logger) (err error) {
	faults, err := config.Failpoints(m.env)
	if err != nil {
		return err
	}
	if err := checkMountPoint(m.Dir); err != nil {
		return err
	}
	m.Trace.FromEnv(m.env)
	tracer, stopTraces, err := tracing.Open(m.Trace, m.Insecure, "dfsmount", version.String(), log)
	if err != nil {
		return err
	}
	defer stopTraces()
	rescueDirs, err := m.rescueDirs()
	if err != nil {
		return err
	}
	client, err := mount.Open(ctx, m.Mount, mount.Deps{Version: version.String(), ReadOnly: m.fuse.readOnly, Courteous: true,
		NoAtime: m.fuse.noAtime, NoDirAtime: m.fuse.noDirAtime, Faults: faults, Logger: log, Tracer: tracer,
		RescueDirs: rescueDirs})
	if err != nil {
		return err
	}
	var server *fusefs.Server
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushMax)
		defer cancel()
		closed := withRescues(errors.Join(client.Close(ctx), lossError(server)), client.FS)
		// Remove the pid file last, because scripts wait until it has disappeared.
		err = errors.Join(err, closed, pidfile.Remove(m.PIDFile))
	}()
	server, err = fusefs.Mount(fusefs.Config{
		Dir: m.Dir, FS: client.FS, ReadOnly: client.FS.ReadOnly(), AllowOther: m.fuse.allowOther,
		NoPermissionChecks: !m.fuse.defaultPermissions, Suid: m.fuse.suid, Dev: m.fuse.dev, NoExec: m.fuse.noExec,
		NoAtime: m.fuse.noAtime, NoDirAtime: m.fuse.noDirAtime, BlockDevice: m.BlockDevice,
		Helper: callHelperCommand(), Inotify: m.inotifyReplay(client), StatusFiles: m.statusFiles(client),
		FsName: client.Source, Tracer: tracer, Debug: m.Debug, Logger: log,
	})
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
	stopMetrics, err := m.serveMetrics(ctx, server.Stats, log)
	if err != nil {
		return errors.Join(err, unmount(ctx, server))
	}
	defer func() { err = errors.Join(err, stopMetrics()) }()
	if err := pidfile.Write(m.PIDFile); err != nil {
		return errors.Join(err, unmount(ctx, server))
	}
	log.Info("mounted", "dir", m.Dir, "nodes", client.Source, "version", version.String())
	m.ready.report(nil)
	select {
	case <-server.Done():
		log.Info("unmounted")
		return nil
	case <-ctx.Done():
		log.Info("unmounting after a signal; waiting for files in use", "timeout", busyMax)
		return unmount(ctx, server)
	}
}

// lossError returns an error if the mount has ever lost changes. server is nil if mounting has failed.
func lossError(server *fusefs.Server) error {
	if server == nil || server.Losses().Count == 0 {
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
