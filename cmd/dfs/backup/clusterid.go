package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// clusterSuffix follows the id in clusterFile. Versions up to 0.4.0 take it for a part of the id, so they
// make no backup in the place, and delete nothing there.
const clusterSuffix = ", in a format that needs a newer dfs\n"

// Exists reports whether a backup to the place has ever begun. It needs no key.
func (r *Repository) Exists(ctx context.Context) (bool, error) {
	all, err := r.Backups(ctx)
	if err != nil || len(all) > 0 {
		return err == nil, err
	}
	spares, err := r.sparesOf(ctx, clusterFile)
	if err != nil || len(spares) > 0 {
		return err == nil, err
	}
	if _, err = r.plain().read(ctx, clusterFile); errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// claim records the cluster in a new repository, or compares it. ErrWrongCluster: the repository
// has backups of another cluster, whose blobs have the same ids.
func (r *Repository) claim(ctx context.Context, cluster string) error {
	was, err := r.clusterID(ctx, r.temp)
	if errors.Is(err, os.ErrNotExist) {
		return r.begin(ctx, cluster)
	}
	if err != nil {
		return err
	}
	if was == cluster {
		return nil
	}
	if id, err := r.dumpedClusterID(ctx, r.temp); err != nil || id == cluster { // clusterFile has no checksum
		return err
	}
	return fmt.Errorf("%s has backups of the cluster %s, but this is the cluster %s; name another place: %w",
		r, was, cluster, fs.ErrWrongCluster)
}

// clusterID reads clusterFile, or else a dump: earlier versions wrote that file once, without a spare.
func (r *Repository) clusterID(ctx context.Context, temp string) (string, error) {
	text, err := r.readShared(ctx, clusterFile)
	if isUnreadable(err) {
		if id, err := r.dumpedClusterID(ctx, temp); id != "" || err != nil {
			return id, err
		}
	}
	id, _, _ := strings.Cut(string(text), ",")
	return strings.TrimSpace(id), err
}

// dumpedClusterID returns the cluster of the newest readable backup, or "".
func (r *Repository) dumpedClusterID(ctx context.Context, temp string) (id string, err error) {
	all, err := r.Backups(ctx)
	for _, b := range slices.Backward(all) {
		err := r.withMetadata(ctx, b.Name, temp, func(v state.View) error {
			config, _, err := v.Config()
			id = config.Cluster
			return err
		})
		if !isUnreadable(err) {
			return id, err
		}
	}
	return "", err
}
