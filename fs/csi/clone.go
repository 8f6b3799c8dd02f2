package csi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/treecopy"
)

// origin is what a new volume is a copy of.
type origin struct {
	id       string // of the volume or snapshot
	volume   string
	snapshot string // name in dfs; empty: the volume as it is now
	size     uint64 // bytes; the quota of the volume; 0: none
}

// originXattr is an attribute of a volume's directory with the ID of its origin.
const originXattr = "trusted.dfs.csi.origin"

// originOf finds the origin that a request names. nil: it names none. ErrNotExist.
func (c *controller) originOf(ctx context.Context, s *csi.VolumeContentSource) (*origin, error) {
	switch {
	case s == nil:
		return nil, nil
	case s.GetVolume() != nil:
		id := s.GetVolume().GetVolumeId()
		a, err := c.find(ctx, id)
		if err != nil {
			return nil, err
		}
		size, err := c.size(ctx, a.Ino)
		return &origin{id: id, volume: id, size: size}, err
	case s.GetSnapshot() != nil:
		id := s.GetSnapshot().GetSnapshotId()
		list, err := c.snapshots(ctx, func(s snapshotID) bool { return s.String() == id })
		if err != nil {
			return nil, err
		}
		if len(list) == 0 {
			return nil, fmt.Errorf("there is no snapshot %q: %w", id, fs.ErrNotExist)
		}
		return &origin{id: id, volume: list[0].id.volume, snapshot: id, size: list[0].id.size}, nil
	}
	return nil, fmt.Errorf("unknown type of volume_content_source: %w", fs.ErrInvalid)
}

// cloneSnapshot returns the name of the snapshot from which a volume is cloned into a hidden
// directory.
func cloneSnapshot(hidden string) string { return snapshotPrefix + "clone" + hidden }

// copies is how many files are cloned at the same time. Each needs some calls to the leader.
const copies = 32

// fill copies the origin to dir. Large files share their data with it.
func (c *controller) fill(ctx context.Context, hidden string, dir fs.Ino, from *origin) (err error) {
	snapshot := from.snapshot
	if snapshot == "" {
		snapshot = cloneSnapshot(hidden)
		if err := c.Snapshots.CreateSnapshot(ctx, snapshot, fs.TimeOf(time.Now())); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.removeSnapshot(ctx, snapshot)) }()
	}
	whole := access.Tree{FS: c.Files, User: access.User{Root: true}, ShowsPast: true}
	path := access.Path{Names: append([]string{fs.SnapshotDir, snapshot}, strings.Split(c.Directory[1:], "/")...)}
	path.Names = append(path.Names, from.volume)
	found, err := whole.Resolve(ctx, path, false)
	if err == nil && !found.Exists() {
		err = fs.ErrNotExist
	}
	if err != nil {
		return fmt.Errorf("volume %s in the snapshot %s: %w", from.volume, snapshot, err)
	}
	copier := treecopy.Copier{
		From: treecopy.Past{FS: c.Files}, To: c.Files, Parallel: copies,
		Copied: func(_, _ fs.Ino) error { return nil },
	}
	if err := copier.Dir(ctx, &found.Attr, dir); err != nil {
		return fmt.Errorf("clone %s: %w", from.id, err)
	}
	if err := c.Files.Setxattr(ctx, dir, originXattr, []byte(from.id), 0); err != nil {
		return err
	}
	return c.Files.Sync(ctx) // only then the snapshot may go, and the volume may appear
}
