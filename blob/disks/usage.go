package disks

import (
	"context"
	"slices"

	"dfs/blob"
	"dfs/fs"
)

// Usage implements blob.Store. The space of a disk that is being drained does not count, so that
// the cluster moves replicas to other nodes if this one gets too full. If a disk is being opened and
// the others are more than half full, the space is unknown and both numbers are 0. Otherwise the node
// could seem full, and the cluster would purge the trash.
func (s *Set) Usage(ctx context.Context) (all blob.Usage, err error) {
	if ctx.Err() != nil {
		return all, context.Cause(ctx)
	}
	open, complete := s.working()
	all.ReadOnly = true
	var spaces filesystemSpaces
	for _, m := range open {
		u, err := m.store.Usage(ctx)
		if err != nil {
			if m.home {
				return all, err
			}
			continue
		}
		all.UsedBytes, all.Content = all.UsedBytes+u.UsedBytes, all.Content+u.Content
		all.Blobs, all.Staged = all.Blobs+u.Blobs, all.Staged+u.Staged
		if !m.draining {
			spaces.add(s.deviceOf(m, &u), fs.ClassSpace{TotalBytes: u.TotalBytes, FreeBytes: u.FreeBytes})
			all.FreeingBytes += u.FreeingBytes
			all.ReadOnly = all.ReadOnly && u.ReadOnly
		}
	}
	for _, space := range spaces {
		all.TotalBytes, all.FreeBytes = all.TotalBytes+space.TotalBytes, all.FreeBytes+space.FreeBytes
	}
	if !complete && all.FreeBytes < all.TotalBytes/2 {
		all.TotalBytes, all.FreeBytes, all.FreeingBytes = 0, 0, 0
	}
	return all, nil
}

// filesystemSpaces has one entry for each filesystem and class.
type filesystemSpaces []filesystemSpace

type filesystemSpace struct {
	device uint64 // see Set.deviceOf
	fs.ClassSpace
}

// add notes the space of a store. Among stores on one filesystem, that with the most free space counts. They
// differ if a dataset of ZFS has a quota.
func (list *filesystemSpaces) add(device uint64, space fs.ClassSpace) {
	at := slices.IndexFunc(*list, func(f filesystemSpace) bool { return f.device == device && f.Class == space.Class })
	if device == 0 || at < 0 {
		*list = append(*list, filesystemSpace{device, space})
	} else if space.FreeBytes > (*list)[at].FreeBytes {
		(*list)[at].ClassSpace = space
	}
}

// deviceOf returns the filesystem whose space a store reports. It returns 0 if that is unknown, or if the
// store reports only its own part, because it has a limit.
func (s *Set) deviceOf(m member, u *blob.Usage) uint64 {
	store, ok := m.store.(interface{ Device() uint64 })
	if !ok || u.TotalBytes == s.cfg.MaxBytes {
		return 0
	}
	return store.Device()
}
