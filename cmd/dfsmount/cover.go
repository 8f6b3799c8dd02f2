package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cmd/dfsmount/mount"
	"dfs/fs/fusefs"
	"dfs/fs/retry"
)

// coverDelay is how long a new mount looks for its cluster before it covers its mount point.
const coverDelay = time.Second

var errUncovered = errors.New("the mount point was unmounted before the cluster had answered")

// openCovered calls open. If the cluster does not answer within coverDelay, it mounts a placeholder
// (fusefs.Cover) on which calls wait. Programs would otherwise use the empty local directory. If it
// returns a Cover, the caller must unmount and close it, even after an error.
func (m *mounter) openCovered(ctx context.Context, deps mount.Deps) (*mount.Client, *fusefs.Cover, error) {
	opening, end := context.WithCancelCause(ctx)
	covered := make(chan *fusefs.Cover, 1)
	go func() { covered <- m.coverUntil(opening, deps, func() { end(errUncovered) }) }()
	client, err := m.open(opening, deps)
	if end(nil); err != nil && errors.Is(context.Cause(opening), errUncovered) {
		err = errUncovered
	}
	return client, <-covered, err
}

// coverUntil returns when ctx has ended, or after it has called unmounted.
func (m *mounter) coverUntil(ctx context.Context, deps mount.Deps, unmounted func()) *fusefs.Cover {
	if m.needsMountPoint() || retry.Sleep(ctx, coverDelay) != nil {
		return nil
	}
	cfg := m.kernelConfig(deps)
	cfg.FsName = m.source
	cover, err := fusefs.MountCover(cfg)
	if err != nil { // the real mount will report it
		return nil
	}
	deps.Logger.Info("the cluster has not answered yet; calls on the mount point wait for it", "dir", m.Dir)
	if cover.AwaitUnmount(ctx) != nil {
		return cover
	}
	unmounted()
	_ = cover.Close() // nothing was written to it
	return nil
}

// needsMountPoint reports whether open uses files below the mount point. It would wait for its own cover.
func (m *mounter) needsMountPoint() bool {
	return slices.ContainsFunc([]string{m.CacheDir, m.TLS.Dir, m.TLS.CA, m.TLS.Cert, m.TLS.Key}, func(path string) bool {
		abs, err := filepath.Abs(path)
		return path != "" && err == nil && strings.HasPrefix(abs+"/", m.Dir+"/")
	})
}

// open finds the cluster, and opens the first session.
func (m *mounter) open(ctx context.Context, deps mount.Deps) (*mount.Client, error) {
	client, err := mount.Connect(ctx, m.Mount, deps)
	if err != nil {
		return nil, err
	}
	if err := client.Start(ctx, nil); err != nil {
		return nil, errors.Join(err, closeClient(ctx, client))
	}
	return client, nil
}
