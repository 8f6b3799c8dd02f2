package leader

import (
	"cmp"
	"context"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/space"
)

// leasedRead is the context of one read.
type leasedRead struct {
	*Leader
	call context.Context
	wish leases.Wish // its Want replaces that of the request, which the session may not be allowed
}

// leased runs a read under the lease protocol: it waits until other sessions have released the
// leases that conflict with it, and only then takes the read view that serves it.
func leased[T any](ctx context.Context, l *Leader, want fs.LeaseMode, fn func(leasedRead) (T, metacall.Grant, error)) (T, error) {
	return metacall.Serve(ctx, l.term, func(from fs.Session) (result T, g metacall.Grant, err error) {
		w, err := l.allowedWish(ctx, from, want)
		if err != nil {
			return result, g, err
		}
		result, g, err = fn(leasedRead{l, ctx, w})
		return result, g, cmp.Or(l.sessions.checkActive(w.Session), err)
	})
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

// awaitExists is exists that first waits for changes which may let the caller reach the inode.
func (r leasedRead) awaitExists(ino fs.Ino) (bool, error) {
	if r.exists(ino) {
		return true, nil
	}
	if err := r.awaitOpenings(r.call, fs.CallerOf(r.call), ino); err != nil {
		return false, err
	}
	return r.exists(ino), nil
}

func (r leasedRead) overtaken(inos ...fs.Ino) bool {
	return r.sessions.leases.Overtaken(r.wish.Session, inos...)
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
// read, it starts again. q says which leases to wait for, and also is metacall.Layout.Also.
func ofInode[T any](ctx context.Context, l *Leader, q metacall.Getattr, also []fs.Ino,
	fn func(reading, *readView) (T, error)) (T, error) {
	return leased(ctx, l, q.Want, func(r leasedRead) (result T, none metacall.Grant, err error) {
		for {
			var leases, upgraded []fs.Lease
			there, err := r.awaitExists(q.Ino)
			if err != nil {
				return result, none, err
			}
			if there {
				if leases, upgraded, err = r.awaitAndUpgrade(q); err != nil {
					return result, none, err
				}
			}
			var records []fs.Record
			result, err = readLeased(r, func(s reading, snap *readView) (result T, err error) {
				if result, err = fn(s, snap); err == nil {
					records, err = recordsOf(s, leases, true)
				}
				for _, one := range upgraded { // a quota scan changes records without revoking leases
					if more, err := s.InodeRecords(one.Ino); err == nil { // else it has left the session's subtree
						leases, records = append(leases, one), append(records, more...)
					}
				}
				for _, other := range also {
					records = append(records, neighbourRecords(s, other)...)
				}
				return result, err
			})
			if there && r.overtaken(q.Ino) {
				continue
			}
			if err != nil || there { // else it has just been created
				return result, metacall.Grant{Leases: leases, Records: records}, err
			}
		}
	})
}

// awaitAndUpgrade waits for the leases on an inode. Then it grants the exclusive leases that the
// caller has guessed it will need (q.Upgrade), as far as they are available.
func (r leasedRead) awaitAndUpgrade(q metacall.Getattr) (leases, upgraded []fs.Lease, err error) {
	w := r.wish
	w.Page = q.Page
	if w.Want == fs.LeaseExclusive && len(q.Upgrade) > 0 {
		_ = r.peek(func(s reading) error { // after an error there is no guess
			for _, other := range q.Upgrade {
				if s.CheckAccess(other) == nil {
					w.Upgrade = append(w.Upgrade, other)
				}
			}
			return nil
		})
	}
	if leases, err = r.awaitLeases(r.call, w, q.Ino); err != nil || len(w.Upgrade) == 0 {
		return leases, nil, err
	}
	upgraded, err = r.sessions.leases.Upgrade(w.Session, w.Upgrade)
	return leases, upgraded, err
}

// Lookup implements fs.Reader. It waits for the leases on the directory and then for those on the
// inode that the name means. If the name means another inode afterwards, it starts again.
func (l *Leader) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	want := metacall.WantOf(ctx)
	if s, _ := dir.Snapshot(); s == fs.SnapshotList && name != fs.TrashName {
		return l.snapshotNames.lease(ctx, name, func() (fs.Attr, error) { return l.lookup(ctx, want, dir, name) })
	}
	return l.lookup(ctx, want, dir, name)
}

func (l *Leader) lookup(ctx context.Context, want fs.LeaseMode, dir fs.Ino, name string) (fs.Attr, error) {
	return leased(ctx, l, want, func(r leasedRead) (fs.Attr, metacall.Grant, error) {
		for {
			child, leases, err := r.lookup(dir, name)
			if err != nil {
				return fs.Attr{}, metacall.Grant{}, err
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
			// If the name still means the same, the reply shows no later change of the directory.
			// Nobody revokes a lease on a deleted directory, so a repetition would never end.
			if r.overtaken(child) || err != nil && r.overtaken(dir) && r.exists(dir) {
				continue
			}
			if err != nil {
				return fs.Attr{}, metacall.Grant{}, err
			}
			if a.Ino == child {
				return a, metacall.Grant{Leases: leases, Records: records}, nil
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
	w := r.wish
	if !find() {
		if there, err := r.awaitExists(dir); !there {
			return 0, nil, err
		}
		w.Want = fs.LeaseNone
	}
	found := false
	for again := true; again; again = r.overtaken(dir) {
		if leases, err = r.awaitLeases(r.call, w, dir); err != nil {
			return 0, nil, err
		}
		found = find()
	}
	if !found {
		return 0, nil, nil
	}
	more, err := r.awaitLeases(r.call, r.wish, child)
	return child, append(leases, more...), err
}

// Getattr implements fs.Reader.
func (l *Leader) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	q := metacall.GetattrOf(ctx, ino)
	return ofInode(ctx, l, q, nil, func(s reading, _ *readView) (fs.Attr, error) { return s.Getattr(ino) })
}

// Layout implements fs.Reader.
func (l *Leader) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	q := metacall.LayoutOf(ctx, ino, off, length)
	return ofInode(ctx, l, metacall.Getattr{Ino: ino, Want: q.Want}, q.Also, func(s reading, snap *readView) (*fs.Layout, error) {
		l, err := s.LayoutUntil(ino, off, length, q.NeededUntil)
		if err == nil {
			l.Index = snap.index
		}
		return l, err
	})
}

// Getxattr implements fs.Reader.
func (l *Leader) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	q := metacall.Getattr{Ino: ino, Want: metacall.WantOf(ctx)}
	return ofInode(ctx, l, q, nil, func(s reading, _ *readView) ([]byte, error) { return s.Getxattr(ino, name) })
}

// Listxattr implements fs.Reader.
func (l *Leader) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	q := metacall.Getattr{Ino: ino, Want: metacall.WantOf(ctx)}
	return ofInode(ctx, l, q, nil, func(s reading, _ *readView) ([]string, error) { return s.Listxattr(ino) })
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

// Statfs implements fs.Reader. It shows what can be written, so deleted files count as free space.
// A quota can lower the figures. Below the root, so can a class of disks, in which deleted files count
// as used.
func (l *Leader) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	return readValue(ctx, l, func(s *readView) (fs.Statfs, error) {
		seen, err := s.seenBy(fs.CallerOf(ctx))
		if err != nil {
			return fs.Statfs{}, err
		}
		c, err1 := l.space.Recent(s.View)
		stats, err2 := s.Stats()
		policy, err3 := s.FilePolicy(ino)
		if err := cmp.Or(err1, err2, err3); err != nil {
			return fs.Statfs{}, err
		}
		total := c.Total()
		free := min(max(c.Available(space.Shown), 0), total, c.WitnessRoom(space.Shown))
		if classes, ok := freeing.OfClasses(c.Cluster, policy); ok && ino != fs.RootIno {
			total, free = classes.Total(), min(free, classes.Free(space.Shown))
		}
		whole := fs.Statfs{TotalBytes: uint64(total), FreeBytes: uint64(free), Inodes: stats.Inodes}
		return seen.StatfsReaped(ino, whole, l.sessions.pins.isPinned)
	})
}

// neighbourRecords returns the extents of a small file on which the caller has a lease, or nothing. The
// inode comes with them, because the reply to the caller's last change of it may still be in flight.
func neighbourRecords(s reading, ino fs.Ino) []fs.Record {
	extents, err := s.ExtentRecords(ino, true)
	if err != nil || len(extents) == 0 {
		return nil // the mount will ask for them
	}
	inode, err := s.InodeRecords(ino)
	if err != nil {
		return nil
	}
	return append(inode, extents...)
}
