package vfs

import (
	"context"

	"dfs/fs"
)

// Many programs look up one name after the other without listing the directory first: git status,
// make, tar. The mount would ask the leader for each name. So it counts these lookups, and after some
// of them it lists the directory instead. See DESIGN.md, "Lookups".

const (
	// lookupsFound is after how many lookups of existing names the mount lists a small directory.
	lookupsFound = 2
	// entriesPerLookup is how many entries of a listing cost about as much as one lookup. A larger
	// directory is listed when the lookups so far have cost as much as the listing will.
	entriesPerLookup = 16
	// lookupsMissing is after how many lookups of names that do not exist the mount asks for all names.
	lookupsMissing = 8

	// lookupsInOrder is after how many lookups in the order of a directory the mount asks for the
	// next lookAheadMax entries. It works for directories of any size.
	lookupsInOrder = 4
	lookAheadMax   = 512
	// lookupGap is how many entries a program may skip from one such lookup to the next.
	lookupGap = 64
)

// lookups counts the names in a directory that the leader was asked for since the last look-ahead.
type lookups struct {
	found   int
	missing int
	inOrder int       // how many of the last ones followed the order of the directory
	last    fs.Cookie // of the last entry that the leader has returned
	listing bool      // a look-ahead is in progress
}

// add counts a lookup. at is the cookie of the name, 0 if that is unknown.
func (k *lookups) add(exists bool, at fs.Cookie) {
	if exists {
		k.found++
	} else {
		k.missing++
	}
	if k.inOrder++; at <= k.last || at > k.last+lookupGap {
		k.inOrder = 0
	}
	k.last = at
}

// lookAhead is a listing that the mount makes in the place of lookups.
type lookAhead struct {
	after fs.Cookie
	limit int
	want  fs.LeaseMode // LeaseNone: only the names are needed
}

// due returns the look-ahead that pays off now, if there is one. The directory has so many entries.
// misses is usually lookupsMissing.
func (k *lookups) due(entries, misses int) (lookAhead, bool) {
	switch small := entries < listMax; {
	case k.listing:
	case small && k.found >= max(lookupsFound, entries/entriesPerLookup):
		return lookAhead{0, listMax, fs.LeaseShared}, true
	case k.inOrder >= lookupsInOrder:
		return lookAhead{k.last, lookAheadMax, fs.LeaseShared}, true
	case small && k.missing >= misses:
		return lookAhead{0, listMax, fs.LeaseNone}, true
	}
	return lookAhead{}, false
}

// beginLookAhead returns the look-ahead that is due in a directory. If there is one, the caller must
// call end.
func (l *leases) beginLookAhead(dir fs.Ino) (a lookAhead, end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.usable(dir)
	entries, known := l.cache.EntryCount(dir)
	if d == nil || !known {
		return a, nil
	}
	k := &d.lookups
	a, due := k.due(int(entries), l.misses)
	if !due {
		return a, nil
	}
	k.found, k.missing, k.listing = 0, 0, true
	return a, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		k.listing = false
	}
}

// lookAhead is called before the leader is asked for a name. It lists the directory if that is due, and
// reports whether it has. An error is ignored: the caller then asks for its name alone.
func (f *FS) lookAhead(ctx context.Context, dir fs.Ino) bool {
	l := f.leases
	a, end := l.beginLookAhead(dir)
	if end == nil {
		return false
	}
	defer end()
	// Leases bring the records of the listed inodes, which the journal may have changed. The names that
	// it has changed are known already, so a listing of names need not wait for it.
	if a.want != fs.LeaseNone && f.commitJournal(ctx, dir) != nil {
		return false
	}
	at := l.changesNow()
	_, err := leasedCall(ctx, f, a.want, func(ctx context.Context) (fs.Listing, error) { return f.meta.Readdir(ctx, dir, a.after, a.limit) },
		func(list fs.Listing, err error) {
			if err == nil {
				l.learnListing(dir, a, list.Entries, at)
			}
		})
	return err == nil
}

// learnListing records the entries from a look-ahead that was sent at a time. mu is held.
func (l *leases) learnListing(dir fs.Ino, a lookAhead, entries []fs.Dirent, at uint64) {
	d := l.entries[dir]
	if !l.isNameCurrent(d, at) {
		return
	}
	whole := a.after == 0 && len(entries) < a.limit
	switch {
	case whole && a.want != fs.LeaseNone && l.isCurrent(dir, at) && l.journal.pending[dir] == nil:
		l.cache.LearnEntries(dir, entries) // with their order, so that readdir(3) needs no request
	case whole:
		l.cache.LearnNames(dir, entries)
	default:
		for n := range entries {
			l.cache.LearnEntry(dir, &entries[n])
		}
	}
	if len(entries) < a.limit {
		d.lookups.inOrder = 0 // nothing follows
	} else {
		d.lookups.last = entries[len(entries)-1].Cookie
	}
}
