package leader

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/raftmeta/leases"
)

// Readdir implements fs.Reader. It waits for the leases on the directory, and for a moment for
// those on the listed inodes. Entries whose leases are not released by then, or that are new since,
// come without a lease.
func (l *Leader) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	q := metacall.ReaddirOf(ctx, dir, after, limit)
	return leased(ctx, l, q.Want, func(r leasedRead) (list fs.Listing, none metacall.Grant, err error) {
		noLease := leases.Wish{Session: r.wish.Session}
		for {
			var leases []fs.Lease
			var ahead []fs.DirListing
			there, err := r.awaitExists(dir)
			if err != nil {
				return list, none, err
			}
			if there {
				if leases, ahead, err = r.readdir(q); err != nil {
					return list, none, err
				}
			}
			if there && r.overtaken(dir) { // while it waited for the entries; to start again would risk the same
				if _, err := r.awaitLeases(r.call, noLease, dir); err != nil {
					return list, none, err
				}
			}
			var records []fs.Record
			list, err = readLeased(r, func(s reading, _ *readView) (fs.Listing, error) {
				list, err := listEntries(s, q)
				if err == nil {
					ahead = listAgain(s, ahead)
					leases = listed(leases, append(ahead, fs.DirListing{Dir: dir, Entries: list.Entries}))
					records, err = recordsOf(s, leases, false)
				}
				return list, err
			})
			if there && r.overtaken(dir) {
				continue
			}
			if err != nil || there {
				return list, metacall.Grant{Leases: leases, Records: records, Listings: ahead}, err
			}
		}
	})
}

// listEntries reads entries in the order that the caller has asked for.
func listEntries(s reading, q metacall.Readdir) (fs.Listing, error) {
	if q.Sorted {
		return s.ReaddirSorted(q.Dir, q.SortedFrom, q.Limit)
	}
	return s.Readdir(q.Dir, q.After, q.Limit)
}

// listNames is listEntries for a caller that needs no attributes.
func listNames(s reading, q metacall.Readdir) ([]fs.Dirent, error) {
	if q.Sorted {
		l, err := listEntries(s, q)
		return l.Entries, err
	}
	return s.Names(q.Dir, q.After, q.Limit)
}

// readdir waits for the leases on a directory and, unless a mount asks without wanting leases, for
// those on the inodes in it. ahead has the directories that are leased for a walk, with the entries
// that they had before.
func (r leasedRead) readdir(q metacall.Readdir) (leases []fs.Lease, ahead []fs.DirListing, err error) {
	dir, c, onDir := q.Dir, r.wish, r.wish
	if q.Speculative { // it must not take the directory away from other readers
		onDir.Want = min(c.Want, fs.LeaseShared)
	}
	if leases, err = r.awaitLeases(r.call, onDir, dir); err != nil {
		return nil, nil, err
	}
	if c.Session != 0 && c.Want == fs.LeaseNone && !dir.InTrash() {
		return leases, nil, nil // the mount wants to know the names only
	}
	var entries []fs.Dirent
	err = r.peek(func(s reading) (err error) {
		if entries, err = listNames(s, q); err == nil && !q.Speculative {
			ahead = planWalk(s, dir, entries, q.Walk)
		}
		return err
	})
	if err != nil {
		return leases, nil, nil // the read that follows tells
	}
	if dir.InTrash() {
		return nil, nil, r.settleTrash(r.call, inoSet{}.addAll(entries))
	}
	var more []fs.Lease
	if q.Speculative {
		more, err = r.leaseForLookups(dir, q.Name, entries)
	} else {
		more, ahead, err = r.leaseForListing(entries, ahead)
	}
	return append(leases, more...), ahead, err
}

// leaseForLookups returns the leases for a listing that a mount makes in the place of lookups. It
// waits only for the inode of name.
func (r leasedRead) leaseForLookups(dir fs.Ino, name string, entries []fs.Dirent) ([]fs.Lease, error) {
	c, inos := r.wish, inoSet{}.addAll(entries)
	var needed fs.Ino
	_ = r.peek(func(s reading) (err error) { // after an error the mount looks the name up
		needed, err = named(s, dir, name)
		return err
	})
	if needed != 0 {
		if _, err := r.sessions.leases.ListBefore(r.call, c.Session, fs.LeaseNone, []fs.Ino{needed}, inos); err != nil {
			return nil, err
		}
	}
	return r.sessions.leases.Available(c.Session, c.Want, inos)
}

// leaseForListing returns the leases on the entries of a listing, and those that are available for
// the directories ahead of it. It leaves out the directories that get no lease.
func (r leasedRead) leaseForListing(entries []fs.Dirent, ahead []fs.DirListing) ([]fs.Lease, []fs.DirListing, error) {
	c, manager, seen := r.wish, r.sessions.leases, inoSet{}
	needed := seen.addAll(entries)
	var dirs, next []fs.Ino
	for _, l := range ahead {
		if seen.add(l.Dir) {
			dirs = append(dirs, l.Dir)
		}
	}
	for _, l := range ahead {
		next = append(next, seen.addAll(l.Entries)...)
	}
	leases, err := manager.ListBefore(r.call, c.Session, c.Want, needed, slices.Concat(dirs, next))
	if err != nil || len(ahead) == 0 {
		return leases, nil, err
	}
	onDirs, err := manager.Share(c.Session, dirs)
	if err != nil {
		return nil, nil, err
	}
	leases = append(leases, onDirs...)
	leased := inoSet{}
	for _, one := range leases {
		leased.add(one.Ino)
	}
	ahead = slices.DeleteFunc(ahead, func(l fs.DirListing) bool { return !leased[l.Dir] })
	next = next[:0]
	for _, l := range ahead {
		next = append(next, leased.addAll(l.Entries)...)
	}
	onEntries, err := manager.Available(c.Session, fs.LeaseShared, next)
	return append(leases, onEntries...), ahead, err
}

// skippedMax is how many directories a walk may skip before it ends. Each one costs a read.
const skippedMax = 4

// planWalk lists the directories that a walk asks for, after dir with some entries. The reply has at
// most fs.GuessMax entries in all, so that it fits into a message.
func planWalk(s reading, dir fs.Ino, entries []fs.Dirent, walk fs.Walk) (ahead []fs.DirListing) {
	left := min(walk.Entries, fs.GuessMax-len(entries))
	if left <= 0 {
		return nil
	}
	stack := slices.Clone(walk.Dirs)
	slices.Reverse(stack)
	push := func(entries []fs.Dirent) {
		for n := len(entries) - 1; n >= 0; n-- {
			if a := &entries[n].Attr; a.IsDir() {
				stack = append(stack, a.Ino)
			}
		}
	}
	push(entries)
	for seen, skipped := (inoSet{dir: true}), 0; len(stack) > 0 && left > 0 && skipped < skippedMax; {
		next := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if snapshot, _ := next.Snapshot(); snapshot != 0 || !seen.add(next) { // mounts keep no records of snapshots
			continue
		}
		list, err := s.Names(next, 0, left)
		if err != nil || len(list) == left {
			skipped++
			continue
		}
		ahead, left = append(ahead, fs.DirListing{Dir: next, Entries: list}), left-1-len(list)
		push(list)
	}
	return ahead
}

// listAgain reads the directories of a walk in the view that serves the call, because they may have
// changed before their leases were granted. It leaves out those that have grown.
func listAgain(s reading, planned []fs.DirListing) (ahead []fs.DirListing) {
	for _, l := range planned {
		if list, err := s.Names(l.Dir, 0, len(l.Entries)+1); err == nil && len(list) <= len(l.Entries) {
			ahead = append(ahead, fs.DirListing{Dir: l.Dir, Entries: list})
		}
	}
	return ahead
}

// listed returns the leases on some directories and on the inodes that their listings have.
func listed(leases []fs.Lease, listings []fs.DirListing) []fs.Lease {
	there := inoSet{}
	for _, l := range listings {
		there.add(l.Dir)
		there.addAll(l.Entries)
	}
	return slices.DeleteFunc(leases, func(one fs.Lease) bool { return !there[one.Ino] })
}

type inoSet map[fs.Ino]bool

// add reports whether the inode is new in the set.
func (s inoSet) add(ino fs.Ino) bool {
	had := s[ino]
	s[ino] = true
	return !had
}

// addAll adds the inodes of entries, and returns the new ones.
func (s inoSet) addAll(entries []fs.Dirent) (added []fs.Ino) {
	for n := range entries {
		if ino := entries[n].Attr.Ino; s.add(ino) {
			added = append(added, ino)
		}
	}
	return added
}
