package leader

import (
	"context"

	"dfs/fs"
)

// leasedRead is the context of one read.
type leasedRead struct {
	*Leader
	call      context.Context
	leaseCall fs.LeaseCall
}

// leased runs a read under the lease protocol: it waits until other sessions have released the
// leases that conflict with it, and only then takes the read view that serves it.
func leased[T any](ctx context.Context, l *Leader, fn func(leasedRead) (T, error)) (T, error) {
	w, err := l.leaseCall(ctx)
	if err != nil {
		var none T
		return none, err
	}
	return fn(leasedRead{l, ctx, w})
}

// peek reads the local state as the caller may see it. An error means that there is nothing to wait
// for: an inode that does not exist, or that the caller may not see, has no leases to wait for, and
// none are granted on it.
func (r leasedRead) peek(fn func(reading) error) error {
	return r.local(func(s *readView) error {
		seen, err := s.seenBy(fs.CallerOf(r.call))
		if err != nil {
			return err
		}
		return fn(seen)
	})
}

func (r leasedRead) exists(ino fs.Ino) bool {
	return r.peek(func(s reading) error {
		_, err := s.Getattr(ino)
		return err
	}) == nil
}

// readLeased does the linearizable read that serves the call.
func readLeased[T any](r leasedRead, fn func(reading, *readView) (T, error)) (result T, err error) {
	err = r.read(r.call, func(s *readView) error {
		seen, err := s.seenBy(fs.CallerOf(r.call))
		if err == nil {
			result, err = fn(seen, s)
		}
		return err
	})
	return result, err
}

// ofInode reads one inode. If the inode is created between the look at the local state and the
// read, it starts again.
func ofInode[T any](ctx context.Context, l *Leader, ino fs.Ino, fn func(reading, *readView) (T, error)) (T, error) {
	return leased(ctx, l, func(r leasedRead) (result T, err error) {
		for {
			var leases []fs.Lease
			there := r.exists(ino)
			if there {
				if leases, err = r.awaitLeasesAs(r.call, r.leaseCall, ino); err != nil {
					return result, err
				}
			}
			var records []fs.Record
			result, err = readLeased(r, func(s reading, snap *readView) (result T, err error) {
				if result, err = fn(s, snap); err == nil {
					records, err = recordsOf(s, leases, true)
				}
				for _, other := range r.leaseCall.Also {
					if more, err := s.ExtentRecords(other, true); err == nil { // else the mount will ask for them
						records = append(records, more...)
					}
				}
				return result, err
			})
			if err == nil && there {
				r.granted(r.call, leases, records)
			}
			if err != nil || there { // else it has just been created
				return result, err
			}
		}
	})
}

// Lookup implements fs.Reader. It waits for the leases on the directory and then for those on the
// inode that the name means. If the name means another inode afterwards, it starts again.
func (l *Leader) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	return leased(ctx, l, func(r leasedRead) (fs.Attr, error) {
		for {
			child, leases, err := r.lookup(dir, name)
			if err != nil {
				return fs.Attr{}, err
			}
			var records []fs.Record
			a, err := readLeased(r, func(s reading, _ *readView) (fs.Attr, error) {
				a, err := s.Lookup(dir, name)
				if err != nil || len(leases) == 0 {
					return a, err
				}
				if records, err = recordsOf(s, leases, true); err != nil {
					return a, err
				}
				named, err := s.NameRecord(dir, name)
				records = append(records, named...)
				return a, err
			})
			if err != nil {
				return fs.Attr{}, err
			}
			if a.Ino == child {
				r.granted(r.call, leases, records)
				return a, nil
			}
		}
	})
}

// lookup waits for the leases on a directory and on the inode that a name means there. child is 0
// if there is no such name.
func (r leasedRead) lookup(dir fs.Ino, name string) (child fs.Ino, leases []fs.Lease, err error) {
	find := func() bool {
		err := r.peek(func(s reading) (err error) {
			child, err = named(s, dir, name)
			return err
		})
		return err == nil && child != 0
	}
	w := r.leaseCall
	switch {
	case find():
	case r.exists(dir):
		w.Want = fs.LeaseNone
	default:
		return 0, nil, nil
	}
	if leases, err = r.awaitLeasesAs(r.call, w, dir); err != nil {
		return 0, nil, err
	}
	if !find() {
		return 0, nil, nil
	}
	more, err := r.awaitLeasesAs(r.call, r.leaseCall, child)
	return child, append(leases, more...), err
}

// Getattr implements fs.Reader.
func (l *Leader) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return ofInode(ctx, l, ino, func(s reading, _ *readView) (fs.Attr, error) { return s.Getattr(ino) })
}

// Layout implements fs.Reader.
func (l *Leader) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	return ofInode(ctx, l, ino, func(s reading, snap *readView) (*fs.Layout, error) {
		l, err := s.Layout(ino, off, length)
		if err == nil {
			l.Index = snap.index
		}
		return l, err
	})
}

// Getxattr implements fs.Reader.
func (l *Leader) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	return ofInode(ctx, l, ino, func(s reading, _ *readView) ([]byte, error) { return s.Getxattr(ino, name) })
}

// Listxattr implements fs.Reader.
func (l *Leader) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	return ofInode(ctx, l, ino, func(s reading, _ *readView) ([]string, error) { return s.Listxattr(ino) })
}

// Readdir implements fs.Reader. It waits for the leases on the directory, and for a moment for
// those on the listed inodes. Entries whose leases are not released by then, or that are new since,
// come without a lease.
func (l *Leader) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return leased(ctx, l, func(r leasedRead) (list fs.Listing, err error) {
		for {
			var leases []fs.Lease
			there := r.exists(dir)
			if there {
				if leases, err = r.readdir(dir, after, limit); err != nil {
					return list, err
				}
			}
			var records []fs.Record
			list, err = readLeased(r, func(s reading, _ *readView) (fs.Listing, error) {
				list, err := s.Readdir(dir, after, limit)
				if err == nil {
					leases = listed(leases, dir, list.Entries)
					records, err = recordsOf(s, leases, false)
				}
				return list, err
			})
			if err == nil && there {
				r.granted(r.call, leases, records)
			}
			if err != nil || there {
				return list, err
			}
		}
	})
}

// readdir waits for the leases on a directory and, unless a mount asks without wanting leases, for
// those on the inodes in it.
func (r leasedRead) readdir(dir fs.Ino, after fs.Cookie, limit int) ([]fs.Lease, error) {
	onDir := r.leaseCall
	if onDir.Speculative { // it must not take the directory away from other readers
		onDir.Want = min(onDir.Want, fs.LeaseShared)
	}
	leases, err := r.awaitLeasesAs(r.call, onDir, dir)
	if err != nil {
		return nil, err
	}
	if r.leaseCall.Session != 0 && r.leaseCall.Want == fs.LeaseNone {
		return leases, nil // the mount wants to know the names only
	}
	var inos []fs.Ino
	seen := map[fs.Ino]bool{dir: true}
	err = r.peek(func(s reading) error {
		list, err := s.Readdir(dir, after, limit)
		for _, e := range list.Entries {
			if !seen[e.Attr.Ino] {
				seen[e.Attr.Ino] = true
				inos = append(inos, e.Attr.Ino)
			}
		}
		return err
	})
	if err != nil {
		return leases, nil // the read that follows tells
	}
	var more []fs.Lease
	if c := r.leaseCall; c.Speculative {
		more, err = r.sessions.leases.Available(c.Session, c.Want, inos)
	} else {
		more, err = r.sessions.leases.List(r.call, c.Session, c.Want, inos)
	}
	return append(leases, more...), err
}

// listed returns the leases on a directory and on the inodes that its listing has.
func listed(leases []fs.Lease, dir fs.Ino, entries []fs.Dirent) (list []fs.Lease) {
	there := map[fs.Ino]bool{dir: true}
	for _, e := range entries {
		there[e.Attr.Ino] = true
	}
	for _, one := range leases {
		if there[one.Ino] {
			list = append(list, one)
		}
	}
	return list
}

// look is a linearizable read of what the caller may see, without leases.
func look[T any](ctx context.Context, l *Leader, fn func(reading) (T, error)) (T, error) {
	return readValue(ctx, l, func(s *readView) (T, error) {
		seen, err := s.seenBy(fs.CallerOf(ctx))
		if err != nil {
			var none T
			return none, err
		}
		return fn(seen)
	})
}

// Readlink implements fs.Reader.
func (l *Leader) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	return look(ctx, l, func(s reading) (string, error) { return s.Readlink(ino) })
}

// Statfs implements fs.Reader. The space of the cluster is what the live nodes report, divided by
// the number of replicas. Quotas can make it less.
func (l *Leader) Statfs(ctx context.Context, ino fs.Ino) (f fs.Statfs, err error) {
	err = l.read(ctx, func(s *readView) error {
		seen, err := s.seenBy(fs.CallerOf(ctx))
		if err != nil {
			return err
		}
		whole, err := l.space(s)
		if err == nil {
			f, err = seen.Statfs(ino, whole)
		}
		return err
	})
	return f, err
}

// space returns the size of the whole cluster.
func (l *Leader) space(s *readView) (fs.Statfs, error) {
	config, _, err := s.Config()
	if err != nil {
		return fs.Statfs{}, err
	}
	stats, err := s.Stats()
	if err != nil {
		return fs.Statfs{}, err
	}
	f := fs.Statfs{Inodes: stats.Inodes}
	for _, node := range l.log.Nodes().Nodes {
		if node.State.Works() {
			f.TotalBytes += node.Load.DiskTotalBytes
			f.FreeBytes += node.Load.DiskFreeBytes
		}
	}
	if replicas := uint64(config.Replicas); replicas > 0 {
		f.TotalBytes /= replicas
		f.FreeBytes /= replicas
	}
	return f, nil
}
